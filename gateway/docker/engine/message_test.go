package engine

import (
	"fmt"
	"testing"

	"github.com/muster/muster/client/filter"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/pod"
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

func TestContainerEventsFollowTheProcess(t *testing.T) {
	sidecar := pod.DistinctID("abc.proxy") + " web.1.abc.proxy"
	for _, tc := range []struct{ action, key, value, want string }{
		{"launch", "", "", "start abc web.1.abc"},
		{"start", "", "", "start abc web.1.abc"},
		{"start", "launched", "true", ""},
		{"die", "", "", "die abc web.1.abc"},
		{"die", "launched", "false", ""},
		{"launch", "container", "main", "start abc web.1.abc"},
		{"launch", "container", "proxy", "start " + sidecar},
		{"health_status: healthy", "container", "proxy", "health_status: healthy " + sidecar},
		{"exit", "container", "proxy", "die " + sidecar},
	} {
		got, in := "", &eventspb.Event{Type: "task", Action: tc.action, Id: "abc", Name: "web.1", Attributes: map[string]string{tc.key: tc.value}}
		if e, ok := translate(in, ""); ok {
			m := e.message()
			got = fmt.Sprintf("%s %s %s", m.Action, m.Actor.ID, m.Actor.Attributes["name"])
		}
		if got != tc.want {
			t.Errorf("%s with %s=%s: %q, want %q", tc.action, tc.key, tc.value, got, tc.want)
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
