package access

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/volume/restrict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// Each function in this file returns a description of a setting that only admins may use, or "" if there
// is none. Pass the result to [CheckAdmin]. The rules follow the baseline profile of Kubernetes' Pod
// Security Standards.

// TaskPrivilege names a setting that gives a task privileges on its node. The task's volumes and
// networks may grant additional privileges.
func TaskPrivilege(t *clusterpb.TaskSpec) string {
	if shared := spec.HostNamespaces(t); len(shared) > 0 {
		return "the node's " + shared[0] + " namespace"
	}
	required := limitsPrivilege(t.GetLimits())
	for _, c := range t.GetContainers() {
		required = cmp.Or(required, containerPrivilege(c), limitsPrivilege(c.GetLimits()))
	}
	return required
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
	case slices.ContainsFunc(spec.HookCommands(c), (*clusterpb.HookCommand).GetPrivileged):
		return "a privileged hook"
	case len(c.GetDevices())+len(c.GetDeviceRules()) > 0:
		return "a device"
	case c.GetSeccomp() != "" || cmp.Or(c.GetApparmor(), spec.DefaultAppArmor) != spec.DefaultAppArmor || c.GetOpenPaths():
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

// raisesPriority reports whether a ulimit has the effect of CAP_SYS_NICE (man 7 sched). That capability lets a task
// starve the node's daemon of CPU.
func raisesPriority(l *clusterpb.Ulimit) bool {
	return (l.GetName() == "rtprio" || l.GetName() == "nice") && l.GetHard() != 0
}

func limitsPrivilege(r *clusterpb.Resources) string {
	if r.GetOomKillDisable() {
		return "disabling the OOM killer"
	}
	return ""
}

// staticClaim is privileged before it is bound, because the PersistentVolume may be a directory of a node.
const staticClaim = "a claim for a PersistentVolume"

// VolumePrivilege names a setting that exposes part of the node, or an admin's data, to tasks that mount the volume.
func VolumePrivilege(v *clusterpb.VolumeSpec) string {
	if restrict.IsAdminOnly(v.GetLabels()) {
		return "the label " + restrict.AdminLabel
	}
	if kubename.IsStatic(v.GetLabels()) || kubename.IsUnbound(v.GetOptions()) {
		return staticClaim
	}
	for _, value := range v.GetOptions() {
		if strings.Contains(value, ".Service.Labels") { // a user who sets the labels would control the options
			return "volume options templated from labels"
		}
	}
	harmless := slices.Contains([]string{"nfs", "nfs4", "cifs", "tmpfs"}, v.GetOptions()["type"]) && !strings.Contains(v.GetOptions()["o"], "bind")
	if VolumeSetting(v) == "" || harmless {
		return ""
	}
	return "a volume on a directory or device of the node"
}

// VolumeSetting names a setting that only admins may use when creating a volume.
func VolumeSetting(v *clusterpb.VolumeSpec) string {
	if restrict.IsAdminOnly(v.GetLabels()) {
		return "the label " + restrict.AdminLabel
	}
	if kubename.IsUnbound(v.GetOptions()) {
		return staticClaim
	}
	for key := range v.GetOptions() {
		if key != volume.SizeOption {
			return "volume driver options"
		}
	}
	return ""
}

// NetworkPrivilege names a setting that gives a network's tasks access to their node.
func NetworkPrivilege(n *clusterpb.NetworkSpec) string {
	if network.HasHostAccess(n.GetOptions()) {
		return "host access"
	}
	return ""
}

// NetworkSetting names a setting that only admins may use when creating a network.
func NetworkSetting(n *clusterpb.NetworkSpec) string {
	if len(n.GetSubnets()) > 0 { // a chosen subnet could capture traffic meant for other hosts
		return "a custom subnet"
	}
	return NetworkPrivilege(n)
}

// NodeSetting names a node update that gives the node more privileges in the cluster.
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

// ServiceSetting names an admin-only setting that an update adds to a service. The old version may be nil. These
// settings give a service's code no privileges, so any authorized user may update a service that already has the
// settings.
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
	case server != "" && server != metricServer(old): // the leader would send requests to that server
		return "a metrics server"
	case next.GetSpec().GetPriority() > max(0, old.GetSpec().GetPriority()): // the service could preempt other services
		return "a raised priority"
	}
	return ""
}

// BalancerSetting is [ServiceSetting] for a balancer, which implements a Kubernetes Service. Either spec may be nil.
func BalancerSetting(old, next *clusterpb.BalancerSpec) string {
	for _, p := range next.GetPorts() {
		for _, published := range p.GetPublished() {
			kept := slices.ContainsFunc(old.GetPorts(), func(was *clusterpb.BalancerPort) bool { return proto.Equal(was, p) })
			if isSystemPort(published.GetPort()) && !kept {
				return fmt.Sprintf("the published port %d", published.GetPort())
			}
		}
	}
	return ""
}

// isSystemPort reports whether publishing a port could shadow a host daemon such as sshd. This includes ports 2375
// to 2378, where users expect Docker's API and the dashboard. "muster dashboard" actually listens on a loopback
// port, but the cluster does not track that port and so cannot check it.
func isSystemPort(n uint32) bool {
	return 0 < n && n < 1024 && n != 80 && n != 443 || 2375 <= n && n <= 2378
}

// shipsLogs reports whether a log driver makes the node open sockets or files named in the driver's options.
func shipsLogs(d *clusterpb.LogDriver) bool {
	return !slices.Contains([]string{logdriver.Local, logdriver.JSONFile, logdriver.None}, logdriver.Name(d))
}

func metricServer(svc *clusterpb.Service) string {
	return svc.GetAutoscale().GetPolicy().GetMetric().GetServer()
}
