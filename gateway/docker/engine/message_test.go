package engine

import (
	"fmt"
	"testing"

	"github.com/muster/muster/client/filter"
	eventspb "github.com/muster/muster/proto/events/v1"
)

func TestEventsUseDockerFormat(t *testing.T) {
	for _, tc := range []struct{ kind, action, node, want string }{
		{"service", "update", "", "swarm service update"},
		{"service", "autoscale: set", "", ""},
		{"node", "remove", "there", "swarm node remove"},
		{"network", "destroy", "", "swarm network remove"},
		{"network", "connect", "here", "local network connect"},
		{"volume", "create", "here", "local volume create"},
		{"volume", "move: copying", "here", ""},
		{"image", "pull", "there", ""},
		{"task", "create", "here", ""},
		{"task", "assigned", "here", "local container create"},
		{"task", "exec_start: sh", "here", "local container exec_start: sh"},
		{"task", "die", "there", ""},
		{"cluster", "update", "", ""},
	} {
		got := ""
		if e, ok := translate(&eventspb.Event{Type: tc.kind, Action: tc.action, NodeId: tc.node}, "here"); ok {
			m := e.message()
			got = fmt.Sprintf("%s %s %s", m.Scope, m.Type, m.Action)
		}
		if got != tc.want {
			t.Errorf("%s %s on %q: %q, want %q", tc.kind, tc.action, tc.node, got, tc.want)
		}
	}
}

func TestFiltersMatchTranslatedEvents(t *testing.T) {
	e, _ := translate(&eventspb.Event{Type: "task", Action: "assigned", Id: "abc", Name: "web.1", NodeId: "here"}, "here")
	for term, want := range map[[2]string]bool{
		{"type", "container"}: true, {"event", "create"}: true, {"container", "web.1.abc"}: true, {"scope", "local"}: true,
		{"label", "com.docker.swarm.task.id=abc"}: true,
		{"type", "builder"}:                       false, {"event", "assigned"}: false, {"scope", "swarm"}: false, {"plugin", "any"}: false,
	} {
		if f, err := newEventFilter(filter.Values{term[0]: {term[1]}}); err != nil || f.match(e) != want {
			t.Errorf("%v: error %v, want the match to be %t", term, err, want)
		}
	}
}
