package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/worker/runconfig"
)

const (
	// resolvedStub is the address of systemd-resolved, and resolvedFile lists its upstream servers.
	resolvedStub = "127.0.0.53"
	resolvedFile = "/run/systemd/resolve/resolv.conf"
	// generatedSuffix names the copy of a file as muster generated it, against which a container's edits are detected.
	generatedSuffix = ".generated"
	// maxEtcFile limits the read of a file that a container can make arbitrarily large, in bytes.
	maxEtcFile = 16 << 20
)

// etcDir returns the directory of a standalone container's hostname, hosts and resolv.conf files. Programs find their
// container's ID by searching /proc/self/mountinfo for Docker's path of these files.
func (x *Executor) etcDir(id string) string {
	if old := x.taskDir(id); exists(filepath.Join(old, filepath.Base(hostsFile))) {
		return old // an earlier release has started the container
	}
	return filepath.Join(x.taskDir(id), "docker", "containers", id)
}

// etcLink returns the path at which dockerd has a container's etcDir, relative to the root directory that it reports.
func (x *Executor) etcLink(id string) string { return filepath.Join(x.cfg.StateDir, "containers", id) }

// linkEtcDir creates the etcLink. Its target is relative, so that it also resolves in a container that mounts the state
// directory.
func (x *Executor) linkEtcDir(id string) error {
	link := x.etcLink(id)
	target, err := filepath.Rel(filepath.Dir(link), x.etcDir(id))
	if err := cmp.Or(err, os.MkdirAll(filepath.Dir(link), 0o700)); err != nil {
		return err
	}
	if err := os.Symlink(target, link); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// EtcDir returns the directory with the files that WriteFiles wrote for a container, or "" if there are none.
func (s *Standalone) EtcDir(id string) string {
	if dir := s.x.etcDir(id); exists(filepath.Join(dir, filepath.Base(hostsFile))) {
		return dir
	}
	return ""
}

// WriteFiles updates a running container's hosts and resolv.conf files, and keeps the container's own edits.
func (s *Standalone) WriteFiles(c Container) error { return s.writeFiles(c, false) }

// writeFiles writes a container's files in /etc. As in Docker, a start resets the hostname and hosts files, but not an
// edited resolv.conf.
func (s *Standalone) writeFiles(c Container, starting bool) error {
	dir := s.x.etcDir(c.Task.GetId())
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return fmt.Errorf("create task directory: %w", err)
	}
	resolver, node := s.x.cfg.NameServer.String(), readFile(resolvFile)
	resolv := taskResolvConf(c.Task, resolver, node)
	if c.DirectDNS && (len(c.Task.GetSpec().GetDns().GetServers()) > 0 || network.Instead(c.Task.GetSpec()) != network.Host) {
		resolv = directResolvConf(c, resolver, node, readFile(resolvedFile))
	}
	err := updateEtcFile(dir, resolvFile, resolv, func(_, edited, _ string) string { return edited })
	if !starting {
		return errors.Join(err, updateEtcFile(dir, hostsFile, hosts(c.Task), mergeLines))
	}
	if c.Network == nil { // otherwise the container uses its peer's files
		err = errors.Join(err, s.x.linkEtcDir(c.Task.GetId()))
	}
	return errors.Join(err, writeEtcFile(dir, hostnameFile, runconfig.Hostname(c.Task)+"\n"),
		updateEtcFile(dir, hostsFile, hosts(c.Task), func(_, _, next string) string { return next }))
}

// updateEtcFile writes the next version of a generated file. If the container has edited the previous version, merge
// decides the content.
func updateEtcFile(dir, at, next string, merge func(previous, edited, next string) string) error {
	path := filepath.Join(dir, filepath.Base(at))
	previous, current, content := readFile(path+generatedSuffix), string(readTail(path, maxEtcFile)), next
	if previous != "" && current != "" && current != previous { // a power failure can leave either file empty
		content = merge(previous, current, next)
	}
	if previous != next {
		// Remove the copy first. Otherwise the new content would count as an edit after a crash.
		if err := os.Remove(path + generatedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if content != current || !exists(path) {
		if err := writeEtcFile(dir, at, content); err != nil {
			return err
		}
	}
	return writeEtcFile(dir, at+generatedSuffix, next)
}

// mergeLines applies the lines that were removed and added between two versions of a file to an edited copy.
func mergeLines(previous, edited, next string) string {
	was, is := slices.Collect(strings.Lines(previous)), slices.Collect(strings.Lines(next))
	var merged strings.Builder
	for line := range strings.Lines(strings.TrimSuffix(edited, "\n") + "\n") {
		if !slices.Contains(was, line) || slices.Contains(is, line) {
			merged.WriteString(line)
		}
	}
	for _, line := range is {
		if !slices.Contains(was, line) {
			merged.WriteString(line)
		}
	}
	return merged.String()
}

// directResolvConf returns the resolv.conf of a container in the default bridge. It lists the host's servers that the
// container can reach, so that an engine in the container can pass them on. node is the content of the host's
// resolv.conf, and resolved is that of resolvedFile. The embedded resolver replaces servers on the host's loopback.
func directResolvConf(c Container, resolver, node, resolved string) string {
	own, host := c.Task.GetSpec().GetDns(), parseResolvConf(node)
	var servers []string
	if slices.Equal(host.GetServers(), []string{resolvedStub}) {
		// The embedded resolver comes first, because only systemd-resolved has the host's split DNS settings.
		servers, host.Servers = []string{resolver}, parseResolvConf(resolved).GetServers()
	}
	for _, server := range host.GetServers() {
		if a, err := netip.ParseAddr(server); err == nil && (a.IsGlobalUnicast() || a.Is4() && a.IsLinkLocalUnicast()) && (a.Is4() || c.IPv6) {
			servers = append(servers, server)
		}
	}
	host.Servers = firstNonEmpty(servers, []string{resolver})
	return mergeResolvConf(own, host)
}

func firstNonEmpty(lists ...[]string) []string {
	for _, list := range lists {
		if len(list) > 0 {
			return list
		}
	}
	return nil
}
