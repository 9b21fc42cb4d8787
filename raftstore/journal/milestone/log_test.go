package milestone

import (
	"fmt"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding/record"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

func at(second int) time.Time { return time.Unix(1e9+int64(second), 0) }

func of(kind, id, action string, second int) *eventspb.Milestone {
	return &eventspb.Milestone{First: &eventspb.Event{Type: kind, Id: id, Action: action, Time: timestamppb.New(at(second))}}
}

// content returns the numbers of repetitions, by the action of the first event and that of the last.
func content(t *testing.T, l *Log) map[string][]uint32 {
	t.Helper()
	found := make(map[string][]uint32)
	err := Each(l.Saved(), time.Time{}, func(m *eventspb.Milestone) {
		key := m.GetFirst().GetAction() + "/" + m.GetLast().GetAction()
		found[key] = append(found[key], m.GetRepeats())
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestCrashLoopEvictsNothing(t *testing.T) {
	var l Log
	l.Append(of(event.Service, "web", actionDeploy, 0))
	for i := range 2 * MaxClosed {
		l.Append(of(event.Service, "web", actionCrash, i))
	}
	l.Append(of(event.Service, "web", actionDeploy, 2*MaxClosed), of(event.Service, "web", actionCrash, 2*MaxClosed+1))
	l.Append(of(event.Service, "web", actionCrash, 2*MaxClosed+3600))
	if got := fmt.Sprint(content(t, &l)); got != "map[crash/:[0 0] crash/crash:[131071] deploy/:[0 0]]" || l.Saved().GetCompleteSince() != nil {
		t.Errorf("got %s", got)
	}
}

func TestFullLogKeepsOpenFindingsAndReportsItsStart(t *testing.T) {
	var l Log
	l.Append(of(event.Finding, "f", record.Started, 0))
	for i := range MaxClosed + 1000 {
		l.Append(of(event.Service, "web", actionDeploy, i))
	}
	got := content(t, &l)
	dropped := MaxClosed + 1000 - len(got["deploy/"])
	if len(got["started/"]) != 1 || dropped < 1000 || dropped > 1000+2*blockSize || !l.Saved().GetCompleteSince().AsTime().Equal(at(dropped-1)) {
		t.Errorf("%d open findings, %d dropped, complete since %v", len(got["started/"]), dropped, l.Saved().GetCompleteSince())
	}
}

func TestOpenMilestonesAreLimited(t *testing.T) {
	var l Log
	for i := range maxOpen + 10 {
		l.Append(of(event.Service, fmt.Sprint(i), actionCrash, 0))
	}
	if open, all := len(l.Saved().GetOpen()), len(content(t, &l)["crash/"]); open != maxOpen || all != maxOpen+10 {
		t.Errorf("%d of %d are open", open, all)
	}
}

func TestRepeatedEventsOfAFindingAreIgnored(t *testing.T) {
	var l Log
	for i, action := range []string{record.Ended, record.Started, record.Started, record.Escalated, record.Changed, record.Ended, record.Ended} {
		l.Append(of(event.Finding, "f", action, i))
	}
	if got := fmt.Sprint(content(t, &l)); got != "map[escalated/ended:[0] started/escalated:[0]]" {
		t.Errorf("got %s", got)
	}
}

func TestRestoredLogContinues(t *testing.T) {
	var full, restored Log
	for i := range 1000 {
		added := []*eventspb.Milestone{of(event.Service, fmt.Sprint(i%7), actionDeploy, i), of(event.Service, fmt.Sprint(i%11), actionCrash, i)}
		full.Append(added...)
		if restored.Append(added...); i%100 == 0 {
			restored.Restore(proto.CloneOf(restored.Saved()), at(i))
		}
	}
	if !proto.Equal(full.Saved(), restored.Saved()) {
		t.Error("the logs differ")
	}
	damaged := proto.CloneOf(full.Saved())
	damaged.GetBlocks()[0].Data = []byte("damaged")
	if err := Each(damaged, time.Time{}, func(*eventspb.Milestone) {}); !errdefs.IsDataLoss(err) {
		t.Errorf("a damaged block: %v", err)
	}
	if restored.Restore(nil, at(5)); !restored.Saved().GetCompleteSince().AsTime().Equal(at(5)) || len(content(t, &restored)) > 0 {
		t.Errorf("after a snapshot without milestones: %v", restored.Saved())
	}
}
