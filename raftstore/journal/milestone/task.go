package milestone

import (
	"cmp"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// ofTask returns a summary about the task's service, so that the crashes of all its tasks can be counted together.
func (c command) ofTask(e *eventspb.Event) (s *eventspb.Event) {
	if action := e.GetAction(); action != event.Die && action != "exit" && action != event.Restart {
		return nil
	}
	t, _ := c.after.Task(e.GetId())
	svc, exists := c.after.Service(e.GetServiceId())
	switch {
	case !exists:
	case e.GetAction() == event.Restart:
		s = summary(e, actionRestart, "task "+e.GetName())
	default:
		s = ofExit(e, t, svc)
	}
	if s != nil {
		s.Type, s.Id, s.Name, s.Labels = event.Service, svc.GetId(), svc.GetSpec().GetName(), svc.GetSpec().GetLabels()
		s.NodeId, s.NodeName = e.GetNodeId(), e.GetNodeName()
	}
	return s
}

// ofExit summarizes the end of a task, or the exit of a container that restarts in place.
func ofExit(e *eventspb.Event, t *clusterpb.Task, svc *clusterpb.Service) *eventspb.Event {
	a, status := e.GetAttributes(), t.GetStatus()
	isOOM := func(c *clusterpb.ContainerStatus) bool { return c.GetOomKilled() }
	failed, rebooted, oom := lifecycle.IsFailure(status.GetState()), pod.MainStatus(status).GetRebooted(), slices.ContainsFunc(status.GetContainers(), isOOM)
	exited := status.GetState() == lifecycle.Complete
	if e.GetAction() != event.Die {
		if a["restart"] == "" { // the container of an ending task, or an init container
			return nil
		}
		last, _ := pod.LastExit(status)
		failed, rebooted, oom, exited = a[event.ExitCode] != "0", last.GetRebooted(), last.GetOomKilled(), true
	}
	description := cmp.Or(e.GetReason(), "exit status "+a[event.ExitCode])
	if name := a["container"]; name != "" && name != pod.MainName {
		description = "container " + name + ": " + description
	}
	switch {
	case rebooted: // the node has a milestone
	case failed && oom:
		return failure(e, actionOOM, description)
	case failed:
		return failure(e, actionCrash, description)
	case exited && t.GetDesired() <= lifecycle.Running && !spec.IsJob(svc.GetSpec()):
		return observation(e, actionExit, description)
	}
	return nil
}
