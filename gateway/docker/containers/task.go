package containers

import (
	"cmp"
	"context"
	"maps"
	"net/netip"

	"github.com/moby/moby/api/types/container"
	dockernetwork "github.com/moby/moby/api/types/network"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/task/inplace"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
)

// taskKind implements kind for the container of a task.
type taskKind struct{ reported }

func (k taskKind) name() string { return "/" + pod.FullName(k.GetTask(), k.spec()) }

func (k taskKind) image() string {
	return image.Familiar(pod.Image(k.GetTask().GetSpec(), k.GetTask().GetImages()))
}

// labels returns the container's own labels plus those that tools use to find its task and service.
func (k taskKind) labels() map[string]string {
	t, all := k.GetTask(), maps.Collect(maps.All(k.spec().GetLabels()))
	maps.Copy(all, map[string]string{
		"com.docker.swarm.node.id":      t.GetNodeId(),
		"com.docker.swarm.service.id":   t.GetServiceId(),
		"com.docker.swarm.service.name": t.GetServiceName(),
		"com.docker.swarm.task":         "",
		"com.docker.swarm.task.id":      pod.TaskID(t.GetId()),
		"com.docker.swarm.task.name":    pod.Name(t),
		"io.muster.container":           pod.ContainerName(k.spec()),
	})
	return all
}

// status describes the previous process while the container waits for a restart, as in Docker.
func (k taskKind) status() *clusterpb.ContainerStatus {
	s := pod.MainStatus(k.GetTask().GetStatus())
	if pod.AwaitsRestart(s) {
		return inplace.Exited(s)
	}
	return s
}

func (k taskKind) state() container.ContainerState {
	switch task := k.GetTask().GetStatus(); {
	case pod.AwaitsRestart(pod.MainStatus(task)) && !lifecycle.Ended(task.GetState()):
		return container.StateRestarting
	case pod.Ended(k.status()):
		return container.StateExited
	case lifecycle.Ended(task.GetState()): // the exit status is unknown
		return container.StateDead
	case k.status().GetState() == pod.Waiting:
		return container.StateCreated
	case task.GetPaused():
		return container.StatePaused
	}
	return container.StateRunning
}

func (k taskKind) healthLog() (int, []*container.HealthcheckResult) {
	health := k.GetTask().GetStatus().GetHealth()
	log := []*container.HealthcheckResult{}
	for _, r := range health.GetLog() {
		log = append(log, &container.HealthcheckResult{
			Start: r.GetStart().AsTime(), End: r.GetEnd().AsTime(), ExitCode: int(r.GetExitCode()), Output: r.GetOutput(),
		})
	}
	return int(health.GetFailingStreak()), log
}

func (k taskKind) mountPoints() []container.MountPoint { return k.specMounts() }

func (k taskKind) networkMode() string { return k.specNetworkMode() }

// endpoints includes addresses only while the container runs, because they may be reassigned afterwards.
func (k taskKind) endpoints() map[string]*dockernetwork.EndpointSettings {
	all := make(map[string]*dockernetwork.EndpointSettings)
	if name := network.Instead(k.GetTask().GetSpec()); name != "" {
		all[name] = &dockernetwork.EndpointSettings{NetworkID: name}
	}
	for _, a := range k.task().NetworksAttachments {
		e := &dockernetwork.EndpointSettings{NetworkID: a.Network.ID}
		for _, p := range a.Addresses {
			switch {
			case !viewOf(k.Container).running():
			case p.Addr().Is4():
				e.IPAddress, e.IPPrefixLen = p.Addr(), p.Bits()
			default:
				e.GlobalIPv6Address, e.GlobalIPv6PrefixLen = p.Addr(), p.Bits()
			}
		}
		all[cmp.Or(a.Network.Spec.Name, a.Network.ID)] = e
	}
	return all
}

func (k taskKind) inNetwork(name string) bool {
	return name == k.networkMode() || hasNetwork(k.endpoints(), name)
}

func (k taskKind) publishedPorts() (list []container.PortSummary) {
	if !k.isMain() {
		return nil
	}
	for _, p := range k.GetTask().GetStatus().GetHostPorts() {
		ip, _ := netip.ParseAddr(p.GetHostIp())
		list = append(list, container.PortSummary{
			IP: cmp.Or(ip, netip.IPv4Unspecified()), PrivatePort: uint16(p.GetTarget()), PublicPort: uint16(p.GetPublished()), Type: port.ProtocolName(p.GetProtocol()),
		})
	}
	return list
}

func (k taskKind) addDetails(d *details) {
	d.RestartCount = int(pod.MainStatus(k.GetTask().GetStatus()).GetRestarts())
	d.NetworkSettings.defaultBridge = new(defaultBridge) // a task is never in that network
	for name, e := range d.NetworkSettings.Networks {
		if container.NetworkMode(name).IsUserDefined() && name != network.Ingress {
			e.DNSNames = []string{pod.Name(k.GetTask()), d.Config.Hostname}
		}
	}
	if !k.isMain() {
		return
	}
	task := k.task()
	d.taskFields = &taskFields{
		TaskID: task.ID, ServiceID: task.ServiceID, NodeID: task.NodeID, Slot: task.Slot, CreatedAt: task.CreatedAt, UpdatedAt: task.UpdatedAt,
		Status: task.Status, DesiredState: task.DesiredState, NetworksAttachments: task.NetworksAttachments,
	}
}

// resolve adds nothing, because a task refers only to the cluster's volumes and networks.
func (taskKind) resolve(references, []container.MountPoint, map[string]*dockernetwork.EndpointSettings) {
}

func (taskKind) restartable() bool { return false }

// checkAttach leaves all checks to the node.
func (taskKind) checkAttach() error { return nil }

func (k taskKind) checkCopy() error { return viewOf(k.Container).checkRunning() }

func (taskKind) checkTop(psArgs string) error {
	if psArgs != "-ef" {
		return rest.Unsupportedf("ps_args %s: muster does not run ps, and always shows the columns of -ef", text.Quote(psArgs))
	}
	return nil
}

// initExec sets no event ID, because the task's node may run an older release that has no Exec.Id.
func (taskKind) initExec(e *exec) { e.id = id.New() }

func (k taskKind) kill(ctx context.Context, a api) error {
	return a.terminate(ctx, viewOf(k.Container), "KILL", killTimeout)
}
