package services

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

// togglePod turns the tasks of a service into pods of several containers, or back.
func (m *model) togglePod() string {
	name := m.name()
	if _, exists := m.services[name]; !exists {
		return ""
	}
	get, err := scenario.Services(m.Control()).GetService(m.ctx, &controlpb.GetServiceRequest{Service: name})
	if err == nil {
		next := get.GetService().GetSpec()
		if pod.Several(next.Task) {
			next.Task.Containers = next.Task.Containers[:1]
		} else {
			asPod(m.Cluster)(next)
		}
		_, err = scenario.Services(m.Control()).UpdateService(m.ctx, &controlpb.UpdateServiceRequest{Service: name, Spec: next, Version: get.GetService().GetVersion()})
	}
	desc := "add or remove the other containers of " + name
	m.changed(desc, name, err, func(w *want) { w.pod = !w.pod })
	return desc
}

// failReadiness lets the readiness checks on a worker fail for a while, during other steps.
func (m *model) failReadiness() string {
	n := m.node("w")
	for t := range m.State().TasksOn(n.ID) {
		if lifecycle.Serving(t) && pod.Main(t.GetSpec()).GetReadiness() != nil {
			n.Runtime.Change(t.GetId(), executortest.Behaviour{Failing: "ready"})
			time.AfterFunc(8*time.Second, func() { n.Runtime.Change(t.GetId(), executortest.Behaviour{}) })
		}
	}
	return "fail the readiness checks on " + n.Name
}

// runningContainerIDs returns the IDs of the containers that run in a serving task.
func runningContainerIDs(t *clusterpb.Task) (ids []string) {
	for _, c := range t.GetSpec().GetContainers() {
		if c.GetRole() != pod.Init {
			ids = append(ids, pod.ContainerID(t.GetId(), c.GetName()))
		}
	}
	return ids
}

// checkPodOrder checks the container order of asPod's pods in every state of the cluster's history.
func checkPodOrder(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for s := range c.History() {
		for task := range s.Tasks() {
			if broken := podOrderViolation(task); broken != "" {
				t.Fatalf("%s: %s: %v", cluster.Line(task), broken, task.GetStatus())
			}
		}
	}
}

// restartWasCanceled reports whether the task ended while a container waited for its restart. The container then shows
// its last exit, which may predate a reboot and the init container's second run.
func restartWasCanceled(c *clusterpb.ContainerStatus) bool {
	return pod.Ended(c) && c.GetLastExit() != nil && c.GetFinishedAt().AsTime().Equal(c.GetLastExit().GetFinishedAt().AsTime())
}

// podOrderViolation allows a sidecar to restart in place beside its main container, as it does without a leader.
func podOrderViolation(t *clusterpb.Task) string {
	main, setup, proxy := pod.StatusAt(t.GetStatus(), 0), pod.StatusAt(t.GetStatus(), 1), pod.StatusAt(t.GetStatus(), 2)
	switch {
	case !pod.Several(t.GetSpec()):
	case proxy.GetState() != pod.Waiting && !restartWasCanceled(proxy) && (setup.GetState() != pod.Exited || setup.GetExitCode() != 0):
		return "the sidecar started before the init container had completed"
	case main.GetState() != pod.Waiting && proxy.GetState() < pod.Running && proxy.GetLastExit() == nil:
		return "the main container started before the sidecar"
	case proxy.GetState() == pod.Stopped && proxy.GetFinishedAt().AsTime().Before(main.GetFinishedAt().AsTime()):
		return "the sidecar was stopped before the main container"
	case lifecycle.Serving(t) && (main.GetState() != pod.Running || proxy.GetState() != pod.Running):
		return "the task is serving although a container is not running"
	case t.GetStatus().GetState() == lifecycle.Complete && !pod.Ended(proxy):
		return "the task is complete although the sidecar has not stopped"
	}
	return ""
}
