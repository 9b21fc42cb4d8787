package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	taskpod "github.com/muster/muster/proto/pod"
)

// Only the first slots of a workload have events, so that a large workload does not multiply its objects.
const (
	normalEventSlots  = 20
	warningEventSlots = 100
	// maxEventMessage is Kubernetes' limit, in bytes.
	maxEventMessage = 1024
)

// eventList collects the events of one pod.
type eventList struct {
	pod    *pod
	events []kinds.Object
}

// events returns the events that explain the pod's current state.
func (p *pod) events() []kinds.Object {
	if p.Task == nil || p.Task.GetSlot() > warningEventSlots {
		return nil
	}
	l := eventList{pod: p}
	created := timeOf(p.Task.GetCreatedAt())
	if p.node != "" {
		l.add(corev1.EventTypeNormal, "Scheduled", "", created, fmt.Sprintf("Successfully assigned %s/%s to %s", p.Namespace, p.Name, p.node))
	} else if p.blocked != "" {
		l.add(corev1.EventTypeWarning, "Failed", "", created, "Error: "+p.blocked)
	} else if reason := p.unschedulable(); reason != "" {
		l.add(corev1.EventTypeWarning, "FailedScheduling", "", p.changedAt(), reason)
	}
	if s := p.Task.GetStatus(); s.GetState() == lifecycle.Ready && s.GetErr() != "" { // the node waits for another writer
		l.add(corev1.EventTypeWarning, "FailedMount", "", timeOf(s.GetAppliedAt()), s.GetErr())
	}
	for _, t := range []*clusterpb.Task{p.Task, p.Previous} {
		if s := t.GetStatus(); lifecycle.IsFailure(s.GetState()) || isRetried(s) {
			l.add(corev1.EventTypeWarning, "Failed", "", timeOf(s.GetAppliedAt()), "Error: "+s.GetErr())
			break
		}
	}
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		l.addContainer(c.Name, c.Image)
	}
	return l.events
}

func (l *eventList) addContainer(name, image string) {
	p, i := l.pod, l.pod.ContainerIndex(name)
	state, status := p.containerState(i), taskpod.StatusAt(p.Task.GetStatus(), i)
	if started(p.Task, i) {
		l.add(corev1.EventTypeNormal, "Started", name, timeOf(status.GetStartedAt(), p.Task.GetCreatedAt()), "Started container "+name)
	}
	if exit := status.GetLastExit(); exit.GetErr() == kubepod.ImageChanged {
		l.add(corev1.EventTypeNormal, "Killing", name, timeOf(exit.GetFinishedAt()), "Container "+name+" definition changed, will be restarted")
	} else if exit != nil {
		l.add(corev1.EventTypeWarning, "Failed", name, timeOf(exit.GetFinishedAt()), "Error: "+exit.GetErr())
	}
	switch {
	case state.Running != nil && p.terminating:
		l.add(corev1.EventTypeNormal, "Killing", name, timeOf(p.Task.GetDesiredAt(), p.Task.GetCreatedAt()), "Stopping container "+name)
	case state.Waiting != nil && state.Waiting.Reason == reasonCrashLoop:
		at := timeOf(status.GetLastExit().GetFinishedAt(), p.Task.GetStatus().GetAppliedAt(), p.Task.GetCreatedAt())
		l.add(corev1.EventTypeWarning, "BackOff", name, at, "Back-off restarting failed container "+name+" in pod "+p.Name)
	case state.Waiting != nil && state.Waiting.Reason == reasonPullBackOff:
		l.add(corev1.EventTypeWarning, "BackOff", name, p.changedAt(), fmt.Sprintf("Back-off pulling image %q", image))
	}
	probes := []string{"Liveness", "Readiness", "Liveness"}
	for n, h := range []*clusterpb.HealthStatus{taskpod.Health(p.Task.GetStatus(), i), status.GetReadiness(), taskpod.Health(p.Previous.GetStatus(), i)} {
		if results := h.GetLog(); len(results) > 0 && results[len(results)-1].GetExitCode() != 0 {
			last := results[len(results)-1]
			l.add(corev1.EventTypeWarning, "Unhealthy", name, timeOf(last.GetEnd()), probes[n]+" probe failed: "+strings.TrimSpace(last.GetOutput()))
			break
		}
	}
}

// add appends an event. container is empty for an event of the pod itself.
func (l *eventList) add(eventType, reason, container string, at metav1.Time, message string) {
	p := l.pod
	if eventType == corev1.EventTypeNormal && p.Task.GetSlot() > normalEventSlots {
		return
	}
	uid := derivedUID(p.Task.GetId(), reason, container)
	e := &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{
			Name: p.Name + "." + strings.ReplaceAll(string(uid), "-", "")[:16], Namespace: p.Namespace, UID: uid,
			CreationTimestamp: timeOf(p.Task.GetCreatedAt()),
		},
		InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: p.Namespace, Name: p.Name, UID: p.uid},
		Type:           eventType, Reason: reason, Message: strings.ToValidUTF8(message[:min(len(message), maxEventMessage)], ""),
		Source: corev1.EventSource{Component: "muster", Host: p.node}, ReportingController: "muster", ReportingInstance: p.node,
		FirstTimestamp: at, LastTimestamp: at, Count: 1,
	}
	if reason == "BackOff" {
		e.Count = int32(cmp.Or(p.Task.GetAttempt(), 1) + taskpod.StatusAt(p.Task.GetStatus(), p.ContainerIndex(container)).GetRestarts())
	}
	if i := p.ContainerIndex(container); i > 0 && i <= len(p.Spec.InitContainers) {
		e.InvolvedObject.FieldPath = "spec.initContainers{" + container + "}"
	} else if i >= 0 {
		e.InvolvedObject.FieldPath = "spec.containers{" + container + "}"
	}
	l.events = append(l.events, e)
}
