package eventmerge

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

func onNode(second int64, kind, action, id string) *eventspb.Event {
	return &eventspb.Event{Time: &timestamppb.Timestamp{Seconds: second}, Type: kind, Action: action, Id: id}
}

func inJournal(second int64, kind, action, id, nodeID string) *eventspb.Event {
	e := onNode(second, kind, action, id)
	e.Position, e.NodeId = &eventspb.Position{Index: uint64(second)}, nodeID
	return e
}

// delivered returns the actions of the events that pass a sink.
func delivered(t *testing.T, filters []string, list []*eventspb.Event) string {
	t.Helper()
	filter, err := event.ParseFilter(filters)
	if err != nil {
		t.Fatal(err)
	}
	var actions []string
	s := sink{filter: filter, nodeID: "here", each: func(r *eventspb.WatchEventsResponse, _ string) error {
		for _, e := range r.GetEvents() {
			actions = append(actions, e.GetAction())
		}
		return nil
	}}
	if err := s.deliver(&eventspb.WatchEventsResponse{Events: list}); err != nil {
		t.Fatal(err)
	}
	return strings.Join(actions, " ")
}

func TestPastEventsAreOrderedAndNotRepeated(t *testing.T) {
	merged, later := interleave([]*eventspb.Event{
		inJournal(2, "image", "load", "sha256:a", "here"),  // duplicates the node's tag event
		inJournal(3, "image", "pull", "sha256:a", "there"), // another node
		inJournal(5, "volume", "destroy", "data", "here"),  // another change
		inJournal(99, "volume", "create", "data", "here"),  // too late to be a duplicate of the first create
	}, []*eventspb.Event{onNode(1, "image", "tag", "sha256:a"), onNode(4, "volume", "create", "data"), onNode(100, "container", "die", "c")})
	if got, want := delivered(t, nil, append(merged, later...)), "tag pull create destroy create die"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFiltersApplyToNodeEvents(t *testing.T) {
	for term, want := range map[string]string{
		"type=container": "die", "container=web": "die", "image=nginx": "die", "label=tier=front": "die", "label=exitCode=0": "die", "node=here": "die",
		"scope=local": "die", "scope=swarm": "", "type=network": "", "container=db": "", "label=tier=back": "", "service=web": "",
	} {
		e := onNode(1, "container", "die", "c")
		e.Attributes = map[string]string{"name": "web", "image": "nginx:1", "tier": "front", "exitCode": "0"}
		if got := delivered(t, []string{term}, []*eventspb.Event{e}); got != want {
			t.Errorf("%s: got %q, want %q", term, got, want)
		}
	}
}

func TestFilteredNodeEventHidesNoOther(t *testing.T) {
	list := []*eventspb.Event{onNode(1, "image", "tag", "sha256:a"), inJournal(2, "image", "load", "sha256:a", "here")}
	if got := delivered(t, []string{"event=load"}, list); got != "load" {
		t.Errorf("got %q, want load", got)
	}
}
