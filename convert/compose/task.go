package compose

import (
	"slices"
	"strings"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/network"
)

// readTask reads the settings shared by all containers of a task.
func readTask(p *project, v value) *clusterpb.TaskSpec {
	t := &clusterpb.TaskSpec{
		Restart:   readRestart(v),
		Placement: readPlacement(p, v),
		Networks:  readAttachments(p, v),
		Hostname:  v.Get("hostname").Text(),
		Hosts:     readHosts(v.Get("extra_hosts"), reachesNode(p, v)),
		Dns:       readDNS(v),
		Log:       readLogging(v.Get("logging")),
		Pid:       readNamespace(v.Get("pid"), flags.Namespace),
		Ipc:       readNamespace(v.Get("ipc"), ipcKind),
		Uts:       readNamespace(v.Get("uts"), flags.Namespace),
		Cgroupns:  readNamespace(v.Get("cgroup"), flags.Namespace),
		Userns:    get(v.Get("userns_mode"), oneOf("host", "auto")) == "auto",
		ShmBytes:  get(v.Get("shm_size"), flags.Size),
	}
	putPairs(&t.Sysctls, v.Get("sysctls"))
	return t
}

// ipcKind reads "shareable" as "private". The two differ only if another container joins the namespace, and muster does
// not allow that.
var ipcKind = flags.Kind[clusterpb.NamespaceMode]{Parse: func(s string) (clusterpb.NamespaceMode, error) {
	if s == "shareable" {
		s = "private"
	}
	return flags.IPC.Parse(s)
}}

func readNamespace(v value, kind flags.Kind[clusterpb.NamespaceMode]) (mode clusterpb.NamespaceMode) {
	if namesContainer(v) {
		v.Errorf(`not supported: the other container may run on another node; use "host" in both services, and constrain them to one node`)
		return mode
	}
	return get(v, kind)
}

// namesContainer reports whether v requests another container's namespace.
func namesContainer(v value) bool {
	return strings.HasPrefix(v.Text(), "service:") || strings.HasPrefix(v.Text(), "container:")
}

func readDNS(v value) *clusterpb.DNSConfig {
	dns := &clusterpb.DNSConfig{}
	include(&dns.Servers, v.Get("dns"), flags.IP)
	include(&dns.Search, v.Get("dns_search"), flags.Name)
	include(&dns.Options, v.Get("dns_opt"), flags.Name)
	return orNil(dns)
}

// reachesNode reports whether the tasks of a service can connect to all ports of their node.
func reachesNode(p *project, service value) bool {
	return service.Get("network_mode").Text() == network.Host || slices.ContainsFunc(networksOf(service), func(v value) bool {
		var options map[string]string
		putPairs(&options, p.Root().Get("networks", v.Key(), "driver_opts"))
		return network.HasHostAccess(options)
	})
}

func readHosts(v value, hostAccess bool) (lines []string) {
	add := func(at value, entry string) {
		switch name, isGateway := strings.CutSuffix(strings.Replace(entry, "=", ":", 1), ":host-gateway"); {
		case !isGateway:
			lines = append(lines, parse(at, flags.ExtraHost, entry))
		case name != "host.docker.internal":
			at.Errorf("not supported: each node has a different address; use host.docker.internal")
		case !hostAccess:
			at.Warnf("%s always resolves to the node; to reach the node's unpublished ports, set host-access in a network's driver_opts", name)
		}
	}
	if v.IsList() {
		for _, item := range v.Items() {
			add(item, item.Text())
		}
		return lines
	}
	for _, host := range v.Entries() {
		for _, address := range host.Items() {
			add(address, host.Key()+"="+address.Text())
		}
	}
	return lines
}

func readLogging(v value) *clusterpb.LogDriver {
	d := &clusterpb.LogDriver{Name: v.Get("driver").Text()}
	// "compress" is an option of json-file, Docker's default log driver, so the option implies that driver.
	if d.GetName() == "" && v.Get("options").Has("compress") {
		d.Name = logdriver.JSONFile
	}
	if !slices.Contains(logdriver.Names(), logdriver.Name(d)) {
		v.Get("driver").Warnf("ignored: there is no driver %s, so the logs stay on the nodes; use one of %s",
			text.Quote(d.GetName()), strings.Join(logdriver.Names(), ", "))
		return nil
	}
	for _, option := range v.Get("options").Entries() {
		logdriver.Set(d, option.Key(), option.Text())
	}
	return orNil(d)
}
