package timeline

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/internal/findings"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/journal/milestone"
	"github.com/muster/muster/raftstore/state"
)

type fullAccess struct{}

func (fullAccess) CanRead(*eventspb.Milestone) bool                       { return true }
func (fullAccess) Redact(all []*eventspb.Milestone) []*eventspb.Milestone { return all }

// scene is a tracker and its record, without raft.
type scene struct {
	tb      testing.TB
	log     milestone.Log
	tracker *tracker
	now     time.Time
}

func newScene(tb testing.TB) *scene {
	tb.Helper()
	return &scene{tb: tb, tracker: newTracker(), now: time.Unix(1e9, 0)}
}

// poll lists the same findings several times, 5 s apart.
func (s *scene) poll(times int, current ...*clusterpb.Finding) {
	st := state.NewState()
	for range times {
		s.now = s.now.Add(5 * time.Second)
		snapshot := findings.Snapshot{Findings: current, Unknown: func(*clusterpb.Finding) bool { return false }}
		events, _ := s.tracker.plan(st, s.log.Saved().GetOpen(), snapshot, s.now)
		if len(events) > maxBatch {
			s.tb.Fatalf("%d events in one proposal", len(events))
		}
		for _, e := range events {
			e.Time = timestamppb.New(s.now)
		}
		s.log.Append(milestone.Select(st, st, events)...)
	}
}

func (s *scene) read(r *eventspb.GetTimelineRequest) []*eventspb.TimelineEntry {
	s.tb.Helper()
	response, err := Reader{State: state.NewState(), Record: s.log.Saved(), Access: fullAccess{}, Now: s.now}.Read(r)
	if err != nil {
		s.tb.Fatal(err)
	}
	return response.GetEntries()
}

// expect compares the cluster's timeline, with a line "SECOND DESCRIPTION" for each entry.
func (s *scene) expect(r *eventspb.GetTimelineRequest, want ...string) {
	s.tb.Helper()
	var got []string
	for _, e := range s.read(r) {
		got = append(got, fmt.Sprint(e.GetTime().GetSeconds()-1e9, " ", e.GetDescription()))
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		s.tb.Errorf("got %q, want %q", got, want)
	}
}

func second(n int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: 1e9 + n} }

func findingOf(name, code string, severity clusterpb.Finding_Severity) *clusterpb.Finding {
	subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_SERVICE, Id: name, Name: name}
	f := &clusterpb.Finding{Code: code, Subject: subject, Severity: severity, StartedAt: second(-60)}
	f.Cause = finding.SeverityName(f)
	return f
}

func TestOneIncidentHasOneStartAndOneEnd(t *testing.T) {
	s := newScene(t)
	s.poll(1, findingOf("blip", "unhealthy", finding.SeverityError))
	s.poll(4, findingOf("web", "crash-loop", finding.SeverityWarning))
	s.poll(1, findingOf("web", "crash-loop", finding.SeverityError))
	s.poll(4, findingOf("web", "exits-at-once", finding.SeverityWarning))
	s.expect(nil, "-60 crash-loop: warning (ongoing)")
	s.tracker = newTracker()
	s.poll(4, findingOf("web", "crash-loop", finding.SeverityError))
	s.poll(4)
	s.expect(nil, "-60 crash-loop: warning", "60 crash-loop: error", "75 crash-loop ended after 2m15s")
	s.expect(&eventspb.GetTimelineRequest{Since: second(65), Until: second(70)}, "60 crash-loop: error")

	s.poll(2, findingOf("web", "crash-loop", finding.SeverityError))
	s.expect(&eventspb.GetTimelineRequest{Since: second(80)}, "75 crash-loop: error (ongoing)")
}

func TestMassOfFindingsIsRecordedInBatches(t *testing.T) {
	s := newScene(t)
	var all []*clusterpb.Finding
	for i := range maxOpen + 100 {
		all = append(all, findingOf(fmt.Sprint("s", i), "unhealthy", finding.SeverityError))
	}
	count := func() map[eventspb.TimelineEntry_Kind]int {
		counts := make(map[eventspb.TimelineEntry_Kind]int)
		for _, e := range s.read(nil) {
			counts[e.GetKind()]++
		}
		return counts
	}
	s.poll(30, all...)
	if got := count(); got[eventspb.TimelineEntry_KIND_FINDING] > maxOpen || got[eventspb.TimelineEntry_KIND_GAP] != 1 {
		t.Errorf("at the limit: %v", got)
	}
	s.poll(60)
	if got := count(); got[eventspb.TimelineEntry_KIND_RESOLVED] != len(all) || len(s.log.Saved().GetOpen()) > 0 {
		t.Errorf("afterwards: %v, and %d are open", got, len(s.log.Saved().GetOpen()))
	}
}

func TestOutputOfABackupTestIsNotStored(t *testing.T) {
	s, f := newScene(t), findingOf("data", "backup-test-failed", finding.SeverityError)
	f.Subject.Kind, f.Cause = clusterpb.FindingSubject_KIND_VOLUME, "last output: a customer's row"
	s.poll(2, f)
	s.expect(nil, "-60 backup-test-failed: for the latest results, run: muster volume inspect --pretty data (ongoing)")
}

func summaryOf(service, action, node string, at time.Time) *eventspb.Milestone {
	return &eventspb.Milestone{First: &eventspb.Event{
		Type: event.Service, Id: service, Name: service, Action: action, Reason: action, NodeId: node, NodeName: node, Time: timestamppb.New(at),
	}}
}

func TestCrashesOnSeveralNodesShareALine(t *testing.T) {
	s := newScene(t)
	for i := range 12 {
		if i == 9 {
			s.log.Append(summaryOf("web", "deploy", "", second(int64(i*60-1)).AsTime()))
		}
		s.log.Append(summaryOf("web", "crash", fmt.Sprint("w", i%2), second(int64(i*60)).AsTime()))
	}
	s.expect(nil, "0 crash (9 times in 8m0s on w0, w1)", "539 deploy", "540 crash (3 times in 2m0s on w1, w0)")
}

func TestLongCrashLoopOnSeveralNodesSharesALine(t *testing.T) {
	s := newScene(t)
	for i := range int64(121) {
		s.log.Append(summaryOf("web", "crash", fmt.Sprint("w", i%3), second(i*60).AsTime()))
	}
	s.log.Append(summaryOf("web", "crash", "w1", second(3*3600).AsTime()))
	s.expect(nil, "0 crash (121 times in 2h0m on w0, w1, w2)", "10800 crash (on w1)")
}

func TestDeploySeparatesTheCrashesOnANode(t *testing.T) {
	s := newScene(t)
	joined := summaryOf("w1", "node", "w1", second(0).AsTime())
	joined.First.Type = event.Node
	s.log.Append(joined, summaryOf("web", "crash", "w1", second(10).AsTime()))
	s.log.Append(summaryOf("web", "deploy", "", second(20).AsTime()), summaryOf("web", "crash", "w1", second(30).AsTime()))
	s.expect(&eventspb.GetTimelineRequest{Type: event.Node, Name: "w1"}, "0 node", "10 crash", "30 crash")
}

func TestMissingEntriesAreAGap(t *testing.T) {
	s := newScene(t)
	s.log.Restore(nil, second(100).AsTime())
	s.log.Append(summaryOf("web", "deploy", "", second(200).AsTime()))
	s.expect(&eventspb.GetTimelineRequest{Since: second(0)}, "0 entries are missing: they were dropped, or not recorded", "200 deploy")
	s.expect(&eventspb.GetTimelineRequest{Since: second(100)}, "200 deploy")
	for i := range int64(maxEntries + 10) {
		s.log.Append(summaryOf("web", "deploy", "", second(300+i).AsTime()))
	}
	got := s.read(&eventspb.GetTimelineRequest{Since: second(100)})
	if len(got) != maxEntries || got[0].GetKind() != eventspb.TimelineEntry_KIND_GAP || got[0].GetEndedAt().GetSeconds() != got[1].GetTime().GetSeconds() {
		t.Errorf("got %d entries, starting with %v", len(got), got[:2])
	}
}

func TestMarkerOutlastsTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for range 2 {
			time.Sleep(time.Hour)
			if err := touch(filepath.Join(dir, markerName)); err != nil {
				t.Fatal(err)
			}
			if got := NewRecorder(nil, dir, slog.Default()).lastLed; !got.Equal(time.Now()) {
				t.Errorf("the marker has the time %s", got)
			}
		}
		if entries, _ := os.ReadDir(dir); len(entries) != 1 {
			t.Errorf("got the files %v", entries)
		}
	})
}

// BenchmarkWeekOfAStack reads the week of a stack in which each service has ten labels, and has two deploys and a
// crash loop each day.
func BenchmarkWeekOfAStack(b *testing.B) {
	for _, services := range []int{100, 1000} {
		b.Run(fmt.Sprint(services, " services"), func(b *testing.B) {
			s, labels := newScene(b), map[string]string{stack.Label: "shop"}
			for i := range 9 {
				labels[fmt.Sprint("com.example.label.", i)] = "a value of some length"
			}
			for range 7 {
				for _, action := range []string{"deploy", "rollout", "crash", "crash", "crash", "deploy", "rollout"} {
					for i := range services {
						m := summaryOf(fmt.Sprint("shop_service", i), action, "", s.now)
						m.First.Labels = labels
						s.log.Append(m)
					}
					s.now = s.now.Add(time.Minute)
				}
				s.now = s.now.Add(23 * time.Hour)
			}
			for b.Loop() {
				if got := s.read(&eventspb.GetTimelineRequest{Name: "shop"}); len(got) < min(35*services, maxEntries) {
					b.Fatalf("got %d entries", len(got))
				}
			}
		})
	}
}
