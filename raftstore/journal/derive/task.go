package derive

import (
	"cmp"
	"maps"
	"strings"

	"github.com/muster/muster/internal/task/inplace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

func taskSubject(d *diff, t *clusterpb.Task) subject {
	main := pod.Main(t.GetSpec())
	labels := make(map[string]string)
	maps.Copy(labels, latest(d, t.GetServiceId(), (*state.State).Service).GetSpec().GetLabels())
	maps.Copy(labels, t.GetRemovedService().GetLabels())
	maps.Copy(labels, main.GetLabels())
	return subject{
		kind: event.Task, id: t.GetId(), name: pod.ShortName(t), labels: labels, image: main.GetImage(),
		serviceID: t.GetServiceId(), serviceName: t.GetServiceName(), nodeID: t.GetNodeId(),
	}
}

func taskEvents(d *diff, old, now *clusterpb.Task) {
	s := taskSubject(d, cmp.Or(now, old))
	switch {
	case old == nil:
		d.add(s, event.Create, creationReason(d, now), nil)
	case now == nil:
		d.add(s, event.Destroy, "", nil)
	default:
		if old.GetDesired() != now.GetDesired() {
			a := attributes{}
			a.compare("desired", lifecycle.Name(old.GetDesired()), lifecycle.Name(now.GetDesired()))
			d.update(s, now.GetDesiredReason(), a)
		}
		containerEvents(d, s, old, now)
		statusEvents(d, s, old, now)
	}
	attachmentEvents(d, s, "connect", attached(now), attached(old))
	attachmentEvents(d, s, "disconnect", attached(old), attached(now))
}

func creationReason(d *diff, t *clusterpb.Task) string {
	replaced := latest(d, t.GetPredecessor(), (*state.State).Task)
	if replaced == nil {
		return t.GetDesiredReason()
	}
	reason := "replaces task " + id.Short(replaced.GetId())
	if cause := exitReason(replaced); cause != "" {
		reason += ": " + cause
	}
	return reason
}

func exitReason(t *clusterpb.Task) string {
	if t.GetStatus().GetErr() == "" && t.GetDesired() > lifecycle.Running {
		return t.GetDesiredReason()
	}
	return t.GetStatus().GetErr()
}

// hasStarted reports whether the task's main process runs or has run. Older nodes report no start time.
func hasStarted(t *clusterpb.Task) bool {
	main := pod.MainStatus(t.GetStatus())
	return main.GetStartedAt() != nil || main.GetPid() != 0 || t.GetRunningAt() != nil || main.GetLastExit().GetStartedAt() != nil
}

// isLaunch reports whether the main process has just started and needs a "launch" event. Normally the task's "start"
// event marks that moment. A "launch" event is needed in two cases. If the task is not Running, its "start" event comes
// later or never. If the task already has a health result, the health event would precede "start".
func isLaunch(old, now *clusterpb.Task) bool {
	status := now.GetStatus()
	return !hasStarted(old) && hasStarted(now) && !lifecycle.Ended(old.GetStatus().GetState()) &&
		(status.GetState() != lifecycle.Running || pod.Health(status, 0).GetState() > clusterpb.HealthStatus_STATE_STARTING)
}

// statusEvents adds an event for a new state, or for a new error in the same state. Progress within
// a state, such as pull progress, produces no event.
func statusEvents(d *diff, s subject, before, t *clusterpb.Task) {
	old, now := before.GetStatus(), t.GetStatus()
	entered := old.GetState() != now.GetState()
	switch {
	case lifecycle.Ended(old.GetState()): // report a task's exit only once
	case lifecycle.Ended(now.GetState()):
		a := attributes{"state": lifecycle.Name(now.GetState())}
		if pod.HasExitCode(now) {
			a[event.ExitCode] = number(pod.ExitCode(now))
		}
		if !hasStarted(before) && !hasStarted(t) {
			a["launched"] = "false"
		}
		d.add(s, event.Die, exitReason(t), a)
	case now.GetState() == lifecycle.Running:
		if entered && (hasStarted(before) || isLaunch(before, t) || pod.MainStatus(now).GetLastExit() != nil) {
			d.add(s, "start", "", attributes{"launched": "true"})
		} else if entered {
			d.add(s, "start", "", nil)
		}
		if now.GetUnready() && !old.GetUnready() {
			d.add(s, "readiness: unready", now.GetMessage(), nil)
		} else if !now.GetUnready() && old.GetUnready() {
			d.add(s, "readiness: ready", "", nil)
		}
	case entered || now.GetErr() != "" && now.GetErr() != old.GetErr():
		d.add(s, lifecycle.Name(now.GetState()), now.GetErr(), nil)
	}
}

// containerEvents adds the events of a task's processes. The last exit of the main process is the task's "die" event.
func containerEvents(d *diff, s subject, old, now *clusterpb.Task) {
	for _, i := range pod.StartOrder(now.GetSpec()) {
		c, was, is := pod.At(now.GetSpec(), i), pod.StatusAt(old.GetStatus(), i), pod.StatusAt(now.GetStatus(), i)
		if pod.AwaitsRestart(was) && is.GetRestarts() == was.GetRestarts() {
			continue // its last exit already has an event, even if the task's stop has made that exit final
		}
		var a attributes
		if s.image = c.GetImage(); pod.Several(now.GetSpec()) {
			a = attributes{"container": pod.ContainerName(c)}
		}
		if is.GetLastExit() != nil {
			restartEvents(d, s, a, was, is)
		} else if i == 0 && isLaunch(old, now) || i > 0 && was.GetStartedAt() == nil && is.GetStartedAt() != nil {
			d.add(s, event.Launch, "", a)
		}
		health := pod.Health(now.GetStatus(), i).GetState()
		if health > clusterpb.HealthStatus_STATE_STARTING && health != pod.Health(old.GetStatus(), i).GetState() {
			d.add(s, "health_status: "+enumName(health), "", a)
		}
		if is.GetOomKilled() && !was.GetOomKilled() {
			d.add(s, "oom", "", a)
		}
		if i > 0 && is.GetStartedAt() != nil && pod.Ended(is) && !pod.Ended(was) {
			d.add(s, "exit", is.GetErr(), attributes{"container": c.GetName(), event.ExitCode: number(is.GetExitCode())})
		}
	}
}

// restartEvents adds the exits and launches of a container that restarts in place. If the report covers several exits,
// only the last one has an event.
func restartEvents(d *diff, s subject, container attributes, was, is *clusterpb.ContainerStatus) {
	if exit := is.GetLastExit(); inplace.NewExits(was, is) > 0 {
		a := attributes{"restart": number(inplace.NewExits(nil, is))}
		maps.Copy(a, container)
		if exit.GetStartedAt() == nil {
			a["launched"] = "false"
		} else {
			a[event.ExitCode] = number(exit.GetExitCode())
			if was.GetState() == pod.Waiting {
				d.add(s, event.Launch, "", container)
			}
		}
		if exit.GetOomKilled() && !was.GetOomKilled() {
			d.add(s, "oom", "", container)
		}
		d.add(s, "exit", exit.GetErr(), a)
	}
	if is.GetState() != pod.Waiting && is.GetStartedAt() != nil && is.GetRestarts() > was.GetRestarts() {
		d.add(s, event.Launch, "", container)
	}
}

// attached returns a task's current network attachments, except for the ingress network, which all tasks share.
func attached(t *clusterpb.Task) []*clusterpb.Attachment {
	if lifecycle.Ended(t.GetStatus().GetState()) {
		return nil
	}
	return network.Own(t.GetAttachments())
}

// attachmentEvents adds an event for each network that is in the first list of attachments but not in the second.
func attachmentEvents(d *diff, task subject, action string, list, from []*clusterpb.Attachment) {
	for _, a := range missing(list, from, (*clusterpb.Attachment).GetNetworkId) {
		s := networkSubject(latest(d, a.GetNetworkId(), (*state.State).Network))
		s.serviceID, s.serviceName, s.nodeID = task.serviceID, task.serviceName, task.nodeID
		d.add(s, action, "", attributes{"container": task.id, "addresses": strings.Join(a.GetAddresses(), ",")})
	}
}
