package event_test

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/stack"
)

func TestFilter(t *testing.T) {
	events := map[string]*eventspb.Event{
		"service": {Type: event.Service, Action: "update", Id: "db12345678", Name: "web", By: "root@m1", Image: "nginx:1.29", Labels: map[string]string{"a": "1"}},
		"task": {
			Type: event.Task, Action: "health_status: healthy", Id: "t123456789", Name: "web.1", By: "node/w1", Image: "nginx-plus:1",
			ServiceId: "db12345678", ServiceName: "web", NodeId: "n123456789", NodeName: "w1", Labels: map[string]string{"a": "1", "b": "2"},
		},
		"volume": {Type: event.Volume, Action: "create", Id: "invoices-old", Name: "invoices-old", By: "manager/volumes", Labels: map[string]string{stack.Label: "shop"}},
		"image":  {Type: event.Image, Action: "pull", Id: "sha256:abc", Name: "nginx:1.29", NodeName: "w1"},
	}
	for terms, want := range map[string]string{
		"scope=local":                    "",
		"scope=swarm":                    "image service task volume",
		"type=container":                 "task",
		"type=service,type=volume":       "service volume",
		"type=service,event=create":      "",
		"service=web":                    "service task",
		"service=db1234":                 "service task",
		"service=db":                     "",
		"container=web.1":                "task",
		"task=web.1.t123456789":          "task",
		"task=web":                       "",
		"node=w1":                        "image task",
		"stack=shop":                     "volume",
		"volume=invoices":                "",
		"event=health_status":            "task",
		"event=health_status: unhealthy": "",
		"image=nginx":                    "image service",
		"image=nginx:1":                  "",
		"label=a":                        "service task",
		"label=a=1,label=b=2":            "task",
		"label=a=2":                      "",
		"by=root,by=manager":             "service volume",
	} {
		f, err := event.ParseFilter(strings.Split(terms, ","))
		got := slices.DeleteFunc(slices.Sorted(maps.Keys(events)), func(name string) bool { return !f.Match(events[name]) })
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s selects %v (%v), want %q", terms, got, err, want)
		}
	}
	for _, bad := range [][]string{{"type"}, {"node="}, {"colour=red"}, {"type=plugin"}, {"scope=global"}, slices.Repeat([]string{"node=a"}, 101)} {
		if _, err := event.ParseFilter(bad); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%q: %v, want it rejected", bad, err)
		}
	}
}

func TestPositions(t *testing.T) {
	var previous *eventspb.Position
	for _, s := range []string{"9.2", "9.10", "9", "10.1"} {
		p, err := event.ParsePosition(s)
		if err != nil || event.FormatPosition(p) != s || !event.Before(previous, p) || event.Before(p, previous) || event.Before(p, p) {
			t.Errorf("%s is read as %v (%v), or does not follow %v", s, p, err, previous)
		}
		previous = p
	}
	for _, bad := range []string{"", "-1", "1.", "1.0", "1.2.3", "1.4294967296"} {
		if _, err := event.ParsePosition(bad); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%q: %v, want it rejected", bad, err)
		}
	}
}

func TestBound(t *testing.T) {
	labels := map[string]string{"z": "1"}
	for i := range 100 {
		labels[strconv.Itoa(i)] = strings.Repeat("x", 1000)
	}
	e := &eventspb.Event{Reason: "a\r\nb\x1b\xff", Labels: labels}
	event.Bound(e)
	if e.GetReason() != "a b\ufffd\ufffd" || proto.Size(e) > 2200 || e.GetLabels()["z"] != "1" || len(labels["0"]) != 1000 {
		t.Errorf("bounded to %v", e)
	}
}

func TestAttributesCannotOverrideFields(t *testing.T) {
	got := event.Details(&eventspb.Event{By: "node/w1", Attributes: map[string]string{"by": "root", "node.name": "w2", "path": "/"}})
	if want := map[string]string{"by": "node/w1", "path": "/"}; !maps.Equal(got, want) {
		t.Errorf("details %v, want %v", got, want)
	}
}
