package task

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/muster/muster/cli/render"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/docker"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
)

// table returns the columns of a task list. The Containers column is shown only if some task has
// several containers.
func table(pods bool) render.Table {
	return render.Table{
		{Field: "ID", Header: "ID"},
		{Field: "Name", Header: "NAME"},
		{Field: "Image", Header: "IMAGE"},
		{Field: "Node", Header: "NODE"},
		{Field: "DesiredState", Header: "DESIRED STATE"},
		{Field: "CurrentState", Header: "CURRENT STATE"},
		{Field: "Error", Header: "ERROR"},
		{Field: "Ports", Header: "PORTS"},
		{Field: "Containers", Header: "CONTAINERS", Hidden: !pods},
	}
}

// errorWidth is how much of an error a list shows.
const errorWidth = 40

// Compare orders tasks by service and slot, the newest of a slot first.
func Compare(a, b *clusterpb.Task) int {
	return cmp.Or(
		cmp.Compare(a.GetServiceName(), b.GetServiceName()),
		cmp.Compare(a.GetServiceId(), b.GetServiceId()),
		cmp.Compare(a.GetSlot(), b.GetSlot()),
		lifecycle.NewestFirst(a, b),
	)
}

// rows returns the rows for sorted tasks. The older tasks of a slot are marked as its history.
func rows(tasks []*clusterpb.Task, opts options, now time.Time) []render.Row {
	var list []render.Row
	previous := ""
	for _, t := range tasks {
		name := opts.names.Task(t)
		shown := name
		if name == previous {
			shown = ` \_ ` + name
		}
		previous = name
		list = append(list, render.Row{
			"ID":           render.ID(t.GetId(), opts.noTrunc),
			"Name":         render.Cell{Value: name, Shown: shown},
			"Image":        render.Image(pod.Image(t.GetSpec(), t.GetImages()), opts.noTrunc),
			"Node":         opts.names.Node(cmp.Or(t.GetNodeId(), t.GetSlotNodeId())),
			"DesiredState": title(lifecycle.Name(t.GetDesired())),
			"CurrentState": CurrentState(t, now),
			"Error":        taskError(t, opts.noTrunc),
			"Ports":        hostPorts(t),
			"Containers":   docker.PodOf(t).Summary(),
		})
	}
	return list
}

// CurrentState formats the last observed state and its age.
func CurrentState(t *clusterpb.Task, now time.Time) string {
	status := t.GetStatus()
	at := status.GetAppliedAt() // the leader's clock, because node clocks differ
	if at == nil {
		at = status.GetAt()
	}
	s := title(lifecycle.Name(status.GetState()))
	switch running := status.GetState() == lifecycle.Running; {
	case status.GetHealth().GetState() == clusterpb.HealthStatus_STATE_UNHEALTHY:
		s += " (unhealthy)"
	case running && status.GetPaused():
		s += " (paused)"
	case running && status.GetUnready():
		s += " (not ready)"
	}
	if ago := render.Ago(at, now); ago != "" {
		s += " " + ago
	}
	if wait := t.GetStartAfter().AsTime().Sub(now); t.GetStartAfter() != nil && wait > 0 && status.GetState() <= lifecycle.Ready {
		s += fmt.Sprintf(", restarts in %s", strings.ToLower(units.HumanDuration(wait)))
	}
	return s
}

// Error explains why the task is not running. For a failed task it adds what happened to its slot,
// such as that no attempt is left. For a preempted task it adds the cause of the preemption.
func Error(t *clusterpb.Task) string {
	text := t.GetStatus().GetErr()
	if t.GetStatus().GetUnready() && !t.GetStatus().GetPaused() {
		text = cmp.Or(t.GetStatus().GetMessage(), text)
	}
	text = strings.Join(strings.Fields(text), " ")
	// For a task that should still run, the desired reason only records its wait for another task to
	// exit.
	said := t.GetDesired() <= lifecycle.Running || t.GetStatus().GetState() < lifecycle.Failed && t.GetPreemptedBy() == ""
	if reason := t.GetDesiredReason(); !said && reason != "" {
		if !strings.HasPrefix(reason, text) {
			reason = text + ": " + reason
		}
		text = reason
	}
	return text
}

func taskError(t *clusterpb.Task, noTrunc bool) render.Cell {
	text := Error(t)
	if text == "" {
		return render.Cell{}
	}
	shown := text
	if !noTrunc {
		shown = render.Ellipsis(text, errorWidth)
	}
	return render.Cell{Value: text, Shown: `"` + shown + `"`}
}

// hostPorts formats the task's host-mode ports.
func hostPorts(t *clusterpb.Task) string {
	var list []string
	for _, p := range t.GetStatus().GetHostPorts() {
		list = append(list, fmt.Sprintf("%s:%d->%d/%s", port.HostText(p.GetHostIp()), p.GetPublished(), p.GetTarget(), port.ProtocolName(p.GetProtocol())))
	}
	return strings.Join(list, ", ")
}

func title(s string) string {
	if s == "" || s == "unspecified" {
		return ""
	}
	return strings.ToUpper(s[:1]) + s[1:]
}
