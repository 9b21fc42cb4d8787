package containerd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/runconfig"
)

// Per-task files that are mounted over the image's copies.
const (
	hostnameFile = "/etc/hostname"
	hostsFile    = "/etc/hosts"
	resolvFile   = "/etc/resolv.conf"
)

// writeFiles writes a container's termination log and its task's hostname, hosts and resolv.conf files, and returns
// their bind mounts.
func (x *Executor) writeFiles(t *clusterpb.Task) ([]specs.Mount, error) {
	etc, err := writeEtc(x.taskDir(pod.TaskID(t.GetId())), t, taskResolvConf(t, x.cfg.NameServer.String(), readFile(resolvFile)))
	if err != nil {
		return nil, err
	}
	termination, err := x.createTerminationLog(t)
	return append(etc, termination...), err
}

func writeEtc(dir string, t *clusterpb.Task, resolv string) ([]specs.Mount, error) {
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return nil, fmt.Errorf("create task directory: %w", err)
	}
	files := []struct{ at, content string }{
		{hostnameFile, runconfig.Hostname(t) + "\n"},
		{hostsFile, hosts(t)},
		{resolvFile, resolv},
	}
	for _, f := range files {
		if err := writeEtcFile(dir, f.at, f.content); err != nil {
			return nil, err
		}
	}
	return etcMounts(dir, "rw"), nil
}

// writeEtcFile writes the file in dir that a container sees at the given path.
func writeEtcFile(dir, at, content string) error {
	path := filepath.Join(dir, filepath.Base(at))
	// Limit the read, because a container can make the file arbitrarily large.
	if exists(path) && string(readTail(path, int64(len(content))+1)) == content {
		return nil // a running container of the task must not see a truncated file
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		return fmt.Errorf("write %s of the container: %w", at, err)
	}
	return nil
}

// etcMounts returns the bind mounts of the files that writeEtc wrote to dir. access is ro or rw.
func etcMounts(dir, access string) (mounts []specs.Mount) {
	for _, at := range []string{hostnameFile, hostsFile, resolvFile} {
		mounts = append(mounts, specs.Mount{
			Destination: at, Type: "bind", Source: filepath.Join(dir, filepath.Base(at)), Options: []string{"rbind", "rprivate", access},
		})
	}
	return mounts
}

// defaultHosts are the default /etc/hosts entries of every task.
const defaultHosts = "127.0.0.1\tlocalhost\n" +
	"::1\tlocalhost ip6-localhost ip6-loopback\n" +
	"fe00::0\tip6-localnet\nff00::0\tip6-mcastprefix\nff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n"

// hosts returns the content of /etc/hosts: localhost, the addresses at which other tasks reach this one, and the spec's
// extra entries. A task on the host network gets the entries of the host's /etc/hosts instead of the localhost entries.
func hosts(t *clusterpb.Task) string {
	var b strings.Builder
	if network.Instead(t.GetSpec()) == network.Host {
		b.WriteString(strings.TrimRight(readFile(hostsFile), "\n") + "\n")
	} else {
		b.WriteString(defaultHosts)
	}
	for _, line := range t.GetSpec().GetHosts() {
		if !strings.Contains(line, "\t") { // as in Docker, a tab follows the address
			line = strings.Replace(line, " ", "\t", 1)
		}
		b.WriteString(line + "\n")
	}
	names := runconfig.Hostname(t)
	if subdomain := t.GetSpec().GetSubdomain(); subdomain != "" { // the first name is the result of "hostname -f"
		namespace, _, _ := strings.Cut(t.GetServiceName(), "_")
		names = kubename.Host(namespace, names+"."+subdomain) + "\t" + names
	}
	for _, addr := range network.Known(t.GetAttachments()) {
		fmt.Fprintf(&b, "%s\t%s\n", addr, names)
	}
	return b.String()
}

// taskResolvConf returns the task's resolv.conf. The given server is normally its only name server. A task on the host
// network uses the host's settings, including ndots, unless its spec overrides them. The parameter "node" is the
// content of the host's resolv.conf.
func taskResolvConf(t *clusterpb.Task, server, node string) string {
	dns := t.GetSpec().GetDns()
	switch {
	case network.Instead(t.GetSpec()) != network.Host && usesOwnServers(t.GetSpec()):
		return resolvConf(dns.GetServers(), dns, node)
	case network.Instead(t.GetSpec()) != network.Host:
		return resolvConf([]string{server}, dns, node)
	case dns == nil:
		return node
	}
	return mergeResolvConf(dns, parseResolvConf(node))
}

// usesOwnServers reports whether a pod queries its own name servers directly. A pod that searches the cluster's domain
// keeps the node's resolver, because no other server has the names of Services.
func usesOwnServers(t *clusterpb.TaskSpec) bool {
	return t.GetServiceAccount() != nil && len(t.GetDns().GetServers()) > 0 && !slices.ContainsFunc(t.GetDns().GetSearch(), isClusterDomain)
}

func isClusterDomain(domain string) bool {
	return strings.HasSuffix("."+strings.TrimSuffix(domain, "."), "."+kubename.Domain)
}

// mergeResolvConf returns a resolv.conf with the host's settings in place of those that a container leaves empty.
func mergeResolvConf(own, host *clusterpb.DNSConfig) string {
	return formatResolvConf(&clusterpb.DNSConfig{
		Servers: firstNonEmpty(own.GetServers(), host.GetServers()),
		Search:  firstNonEmpty(own.GetSearch(), host.GetSearch()), Options: firstNonEmpty(own.GetOptions(), host.GetOptions()),
	})
}

// resolvConf returns the content of /etc/resolv.conf. The search domains and options come from the spec, or else from
// the host's resolv.conf (the parameter "node"). ndots is 0 unless the spec sets it. A service's name is therefore
// looked up as is first, and search domains can neither delay the lookup nor shadow the name.
func resolvConf(servers []string, dns *clusterpb.DNSConfig, node string) string {
	isNdots := func(option string) bool { return strings.HasPrefix(option, "ndots:") }
	search, options, inherited := dns.GetSearch(), dns.GetOptions(), parseResolvConf(node)
	if len(search) == 0 {
		search = inherited.GetSearch()
	}
	if len(options) == 0 {
		options = slices.DeleteFunc(inherited.GetOptions(), isNdots)
	}
	if !slices.ContainsFunc(options, isNdots) {
		options = append([]string{"ndots:0"}, options...)
	}
	return formatResolvConf(&clusterpb.DNSConfig{Servers: servers, Search: search, Options: options})
}

func formatResolvConf(c *clusterpb.DNSConfig) string {
	var text strings.Builder
	for _, server := range c.GetServers() {
		text.WriteString("nameserver " + server + "\n")
	}
	if search := c.GetSearch(); len(search) > 0 && !slices.Equal(search, []string{"."}) {
		text.WriteString("search " + strings.Join(search, " ") + "\n")
	}
	if options := c.GetOptions(); len(options) > 0 {
		text.WriteString("options " + strings.Join(options, " ") + "\n")
	}
	return text.String()
}

// parseResolvConf parses resolv.conf(5). Servers and options accumulate, and the last search list applies.
func parseResolvConf(content string) *clusterpb.DNSConfig {
	c := new(clusterpb.DNSConfig)
	for line := range strings.Lines(content) {
		if at := strings.IndexAny(line, "#;"); at >= 0 {
			line = line[:at]
		}
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		switch words[0] {
		case "nameserver":
			c.Servers = append(c.Servers, words[1])
		case "search", "domain":
			c.Search = words[1:]
		case "options":
			c.Options = append(c.Options, words[1:]...)
		}
	}
	return c
}

// readFile returns the content of a file that may not exist.
func readFile(path string) string {
	raw, _ := os.ReadFile(path)
	return string(raw)
}
