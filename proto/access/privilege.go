package access

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// The functions here name a setting that only admins may use, for [CheckAdmin], or return
// "". They follow the baseline of Kubernetes' Pod Security Standards.

// TaskPrivilege names a setting that gives the code of a task power over its node. The
// volumes and networks that the task refers to may give it more.
func TaskPrivilege(t *clusterpb.TaskSpec) string {
	if shared := spec.HostNamespaces(t); len(shared) > 0 {
		return "the node's " + shared[0] + " namespace"
	}
	what := limitsPrivilege(t.GetLimits())
	for _, c := range t.GetContainers() {
		what = cmp.Or(what, containerPrivilege(c), limitsPrivilege(c.GetLimits()))
	}
	return what
}

func containerPrivilege(c *clusterpb.ContainerSpec) string {
	for _, name := range c.GetCapAdd() {
		if !slices.Contains(spec.DefaultCapabilities(), name) {
			return "the capability " + name
		}
	}
	switch {
	case c.GetPrivileged():
		return "a privileged container"
	case len(c.GetDevices())+len(c.GetDeviceRules()) > 0:
		return "a device"
	case c.GetSeccomp() != "" || c.GetApparmor() != "" || c.GetOpenPaths():
		return "a security option"
	case c.GetOomScoreAdj() < 0:
		return "a negative OOM score adjustment"
	case slices.ContainsFunc(c.GetUlimits(), raisesPriority):
		return "a ulimit for rtprio or nice"
	case slices.ContainsFunc(c.GetMounts(), func(m *clusterpb.Mount) bool { return m.GetBind() != nil }):
		return "a bind mount"
	}
	return ""
}

// raisesPriority reports whether a limit does the work of CAP_SYS_NICE (man 7 sched), with
// which a task can keep the node's daemon off the processor.
func raisesPriority(l *clusterpb.Ulimit) bool {
	return (l.GetName() == "rtprio" || l.GetName() == "nice") && l.GetHard() != 0
}

func limitsPrivilege(r *clusterpb.Resources) string {
	if r.GetOomKillDisable() {
		return "the OOM killer disabled"
	}
	return ""
}

// VolumePrivilege names what gives those who mount a volume a part of the node.
func VolumePrivilege(v *clusterpb.VolumeSpec) string {
	for _, value := range v.GetOptions() {
		if strings.Contains(value, ".Service.Labels") { // who sets the labels writes the options
			return "volume options that are made of labels"
		}
	}
	harmless := slices.Contains([]string{"nfs", "nfs4", "cifs", "tmpfs"}, v.GetOptions()["type"]) && !strings.Contains(v.GetOptions()["o"], "bind")
	if VolumeSetting(v) == "" || harmless {
		return ""
	}
	return "a volume on a directory or device of the node"
}

// VolumeSetting names what only admins may create a volume with.
func VolumeSetting(v *clusterpb.VolumeSpec) string {
	for key := range v.GetOptions() {
		if key != volume.SizeOption {
			return "volume driver options"
		}
	}
	return ""
}

// NetworkPrivilege names what lets the tasks in a network reach into their node.
func NetworkPrivilege(n *clusterpb.NetworkSpec) string {
	if network.HasHostAccess(n.GetOptions()) {
		return "host access"
	}
	return ""
}

// NetworkSetting names what only admins may create a network with.
func NetworkSetting(n *clusterpb.NetworkSpec) string {
	if len(n.GetSubnets()) > 0 { // it could draw traffic that is meant for other machines
		return "a chosen subnet"
	}
	return NetworkPrivilege(n)
}

// NodeSetting names a change of a node that gives the node more of the cluster.
func NodeSetting(old, next *clusterpb.Node) string {
	own := func(n *clusterpb.Node) map[string]string {
		labels := maps.Clone(n.GetSpec().GetLabels())
		maps.DeleteFunc(labels, func(key, _ string) bool { return !strings.HasPrefix(key, "muster.") })
		return labels
	}
	switch {
	case old.GetRole() != next.GetRole() || role.Desired(old) != role.Desired(next):
		return "changing the role of a node"
	case !maps.Equal(own(old), own(next)):
		return `changing a node label that begins with "muster."`
	}
	return ""
}

// ServiceSetting names what next has and old, which may be nil, has not, and only admins
// may introduce. These settings give a service's code no power, so others may keep them.
func ServiceSetting(old, next *clusterpb.Service) string {
	for _, p := range next.GetSpec().GetPorts() {
		kept := slices.ContainsFunc(old.GetSpec().GetPorts(), func(was *clusterpb.Port) bool { return proto.Equal(was, p) })
		if isSystemPort(p.GetPublished()) && !kept {
			return fmt.Sprintf("the published port %d", p.GetPublished())
		}
	}
	driver, server := next.GetSpec().GetTask().GetLog(), metricServer(next)
	switch {
	case shipsLogs(driver) && !proto.Equal(driver, old.GetSpec().GetTask().GetLog()):
		return "the log driver " + logdriver.Name(driver)
	case server != "" && server != metricServer(old): // the leader would call it
		return "a metrics server"
	case next.GetSpec().GetPriority() > max(0, old.GetSpec().GetPriority()): // it would preempt others
		return "a raised priority"
	}
	return ""
}

// isSystemPort reports whether publishing a port could take the place of a daemon of the
// nodes, such as sshd. 2375 to 2378 are where people expect Docker's API and the dashboard,
// which "muster dashboard" serves on loopback without the cluster knowing of it.
func isSystemPort(n uint32) bool {
	return 0 < n && n < 1024 && n != 80 && n != 443 || 2375 <= n && n <= 2378
}

// shipsLogs reports whether a driver has the node open sockets or files that its options name.
func shipsLogs(d *clusterpb.LogDriver) bool {
	return !slices.Contains([]string{logdriver.Local, logdriver.JSONFile, logdriver.None}, logdriver.Name(d))
}

func metricServer(svc *clusterpb.Service) string {
	return svc.GetAutoscale().GetPolicy().GetMetric().GetServer()
}
