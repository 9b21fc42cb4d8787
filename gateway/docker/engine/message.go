package engine

import (
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/events"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/client/eventmerge"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/pod"
)

// dockerEvent is an event with Docker's action and labels.
type dockerEvent struct {
	*eventspb.Event
	kind  events.Type
	scope string
}

// fromNode returns a node event, which already has Docker's type, action and attributes.
func fromNode(e *eventspb.Event) dockerEvent {
	return dockerEvent{eventmerge.Filterable(e), events.Type(e.GetType()), event.ScopeLocal}
}

// translate returns an event from the journal as Docker would show it on the given node, or false if Docker would not
// show it.
func translate(e *eventspb.Event, nodeID string) (dockerEvent, bool) {
	action, scope := dockerAction(e.GetType(), e.GetAction())
	here := e.GetNodeId() == nodeID || e.GetType() == event.Volume && e.GetNodeId() == "" // managers list all volumes
	if action == "" || scope == event.ScopeLocal && !here || concernsOnlyTask(e) {
		return dockerEvent{}, false
	}
	out := dockerEvent{proto.CloneOf(e), events.Type(e.GetType()), scope}
	out.Action = action
	if e.GetType() == event.Volume {
		out.Attributes = map[string]string{"driver": "local"}
		maps.Copy(out.Attributes, e.GetAttributes())
	}
	if e.GetType() == event.Task {
		out.kind, out.Name = events.ContainerEventType, e.GetName()+"."+e.GetId()
		out.Labels = make(map[string]string)
		maps.Copy(out.Labels, e.GetLabels())
		maps.Copy(out.Labels, map[string]string{
			"com.docker.swarm.node.id": nodeID, "com.docker.swarm.task.id": e.GetId(), "com.docker.swarm.task.name": out.GetName(),
			"com.docker.swarm.service.id": e.GetServiceId(), "com.docker.swarm.service.name": e.GetServiceName(),
		})
		if name := e.GetAttributes()["container"]; name != "" && name != pod.MainName {
			out.Id, out.Name = pod.DistinctID(pod.ContainerID(e.GetId(), name)), out.GetName()+"."+name
		}
	}
	return out, true
}

// concernsOnlyTask reports whether an event changed the task's state but not its container's state. There are two
// cases: the task became Running after its process had already started, or an attempt ended without ever starting the
// process.
func concernsOnlyTask(e *eventspb.Event) bool {
	launched := e.GetAttributes()["launched"]
	return e.GetType() == event.Task && (e.GetAction() == "start" && launched == "true" || launched == "false")
}

// dockerAction returns Docker's name and scope for an action, or "" if Docker has no such event.
func dockerAction(kind, action string) (word, scope string) {
	switch kind {
	case event.Service, event.Node, event.Secret, event.Config:
		if action == event.Create || action == event.Update || action == event.Remove {
			return action, event.Scope
		}
	case event.Network:
		switch action {
		case event.Create, event.Update:
			return action, event.Scope
		case event.Destroy:
			return event.Remove, event.Scope
		}
		return action, event.ScopeLocal // connect and disconnect
	case event.Volume:
		if action == event.Create || action == event.Destroy {
			return action, event.ScopeLocal
		}
	case event.Image:
		return action, event.ScopeLocal
	case event.Task:
		return containerAction(action), event.ScopeLocal
	}
	return "", ""
}

func containerAction(action string) string {
	switch verb, _, _ := strings.Cut(action, ":"); verb {
	case "assigned":
		// Report "assigned" as Docker's "create". If a task starts quickly, the events between "assigned" and "start"
		// may be skipped, but "assigned" is always sent.
		return event.Create
	case event.Launch:
		return "start"
	case "exit": // of a sidecar or an init container, or before a restart in place
		return event.Die
	case "start", "restart", "health_status", "oom", event.Kill, event.Pause, event.Unpause, event.Die, event.Destroy,
		event.Attach, event.Detach, event.ExecStart, event.ExecDetach, event.ExecDie, event.ArchivePath, event.ExtractToDir, event.Top:
		return action
	}
	return ""
}

// eventMessage adds the legacy fields that container and image events had until API 1.52.
type eventMessage struct {
	Status string `json:"status,omitempty"`
	ID     string `json:"id,omitempty"`
	From   string `json:"from,omitempty"`
	events.Message
}

func (e dockerEvent) message() eventMessage {
	shaped := docker.EventOf(e.Event)
	m := eventMessage{Message: shaped.Message}
	m.Type, m.Scope = e.kind, e.scope
	if e.kind == events.ContainerEventType || e.kind == events.ImageEventType {
		m.Status, m.ID, m.From = shaped.Status(), shaped.ID(), shaped.From()
	}
	return m
}

// eventFilter applies Docker's event filters. It handles "type" and "scope" itself, because translate changes their
// values. It also handles "daemon" and "plugin", for which muster has no events. All other keys match as in "muster
// events".
type eventFilter struct {
	values filter.Values
	others event.Filter
}

func newEventFilter(values filter.Values) (eventFilter, error) {
	var terms []string
	for key, list := range values {
		if key == "type" || key == "scope" || key == "daemon" || key == "plugin" {
			continue
		}
		if key == "container" && slices.Contains(list, "") { // in Docker, the value is a prefix
			continue
		}
		for _, value := range list {
			terms = append(terms, key+"="+value)
		}
	}
	others, err := event.ParseFilter(terms)
	return eventFilter{values, others}, err
}

func (f eventFilter) match(e dockerEvent) bool {
	return len(f.values["daemon"]) == 0 && len(f.values["plugin"]) == 0 &&
		f.values.Match("type", string(e.kind)) && f.values.Match("scope", e.scope) && f.others.Match(e.Event)
}
