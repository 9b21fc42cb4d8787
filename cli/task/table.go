package task

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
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

// errorWidth is the number of characters of an error that a list shows.
const errorWidth = 40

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
			"ID":           human.ID(t.GetId(), opts.noTrunc),
			"Name":         render.Cell{Value: name, Shown: shown},
			"Image":        human.Image(pod.Image(t.GetSpec(), t.GetImages()), opts.noTrunc),
			"Node":         opts.names.Node(cmp.Or(t.GetNodeId(), t.GetSlotNodeId())),
			"DesiredState": human.Title(lifecycle.Name(docker.DesiredState(t))),
			"CurrentState": human.TaskState(t, now),
			"Error":        taskError(t, opts.noTrunc),
			"Ports":        hostPorts(t),
			"Containers":   docker.PodOf(t).Summary(),
		})
	}
	return list
}

func taskError(t *clusterpb.Task, noTrunc bool) render.Cell {
	text := human.TaskError(t)
	if text == "" {
		return render.Cell{}
	}
	shown := text
	if !noTrunc {
		shown = human.Ellipsis(text, errorWidth)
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
