package samples

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	samplespb "github.com/muster/muster/proto/samples/v1"
)

func TestResolve(t *testing.T) {
	now := time.Date(2026, 1, 10, 8, 7, 30, 0, time.UTC)
	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(now.Add(-d)) }
	for want, r := range map[string]*samplespb.GetHistoryRequest{
		"10T07:07 10T08:07 1m0s":     {},
		"10T08:06 10T08:07 1m0s":     {Since: ago(time.Second)},
		"09T20:07 10T08:07 1m0s":     {Since: ago(12 * time.Hour), Until: ago(-time.Hour)},
		"09T08:06 10T06:08 2m0s":     {Since: ago(24 * time.Hour), Until: ago(2 * time.Hour)},
		"03T08:00 10T08:07 15m0s":    {Since: ago(30 * 24 * time.Hour)},
		"10T00:00 10T08:07 24h0m0s":  {Step: durationpb.New(24 * time.Hour)},
		"29T00:00 10T08:07 168h0m0s": {Since: ago(Retention), Step: durationpb.New(Retention)},
	} {
		p, err := Resolve(r, now)
		if got := p.Start.Format("02T15:04 ") + p.End.Format("02T15:04 ") + p.Step.String(); err != nil || got != want {
			t.Errorf("%v: got %s, %v; want %s", r, got, err, want)
		}
		if _, err := PeriodOf(p.Message()); err != nil || !p.At(p.Len()).Equal(p.End) {
			t.Errorf("%s: %v, or %d steps do not reach the end", want, err, p.Len())
		}
	}
}

// olderDaemon has none of the methods.
type olderDaemon struct{ grpc.ClientConnInterface }

func (olderDaemon) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errdefs.ErrNotImplemented
}

func TestOlderManagerIsAGap(t *testing.T) {
	h, err := Load(t.Context(), olderDaemon{}, &samplespb.GetHistoryRequest{})
	if gaps := h.GapsAt(new(samplespb.Series), 0); err != nil || len(gaps) != 1 || !strings.Contains(Describe(gaps[0]), "older version") {
		t.Errorf("got %v, %v", h, err)
	}
}

func TestRouteHasZerosOnlyWhereANodeHasCounted(t *testing.T) {
	start := time.Unix(6000, 0)
	p := Period{Start: start, End: start.Add(4 * time.Minute), Step: time.Minute}
	m := NewMerger(p)
	m.AddGaps(Node{ID: "a"}, []*samplespb.Gap{Period{Start: p.At(1), End: p.At(3)}.Gap("off")})
	m.AddGaps(Node{ID: "b", JoinedAt: p.At(2)}, []*samplespb.Gap{Period{Start: p.At(0), End: p.At(2)}.Gap("new")})
	beyond := []*samplespb.Point{{Step: 4}}
	if err := m.AddSeries(Node{ID: "b"}, []*samplespb.Series{{Subject: &samplespb.Subject{Kind: Route}, Points: beyond}}); err != nil {
		t.Fatal(err)
	}
	h := History{Period: p}
	_ = m.Send(func(*samplespb.Subject) bool { return true }, func(r *samplespb.GetHistoryResponse) error {
		h.Series, h.Gaps = append(h.Series, r.GetSeries()...), append(h.Gaps, r.GetGaps()...)
		return nil
	})
	route := h.Series[0]
	if len(route.GetPoints()) != 3 || h.Points(route)[1] != nil || len(h.Gaps) != 1 || len(h.GapsAt(route, 1)) != 1 {
		t.Errorf("got %v with the gaps %v", route, h.Gaps)
	}
}

func TestGapOfADownNodeIncludesItsFirstMinute(t *testing.T) {
	p := Period{Start: time.Unix(0, 0), End: time.Unix(300, 0), Step: time.Minute}
	m := NewMerger(p)
	m.AddGaps(Node{ID: "new", JoinedAt: time.Unix(90, 0)}, []*samplespb.Gap{Period{Start: p.Start, End: p.At(2)}.Gap("no samples")})
	m.AddGaps(Node{ID: "down", JoinedAt: time.Unix(90, 0)}, []*samplespb.Gap{p.Gap("down")})
	if len(m.gaps) != 1 || m.gaps[0].GetNodeId() != "down" || !m.gaps[0].GetStart().AsTime().Equal(p.At(1)) {
		t.Errorf("got %v", m.gaps)
	}
}

func TestRemovedNodeLeavesEverySeriesIncomplete(t *testing.T) {
	p := Period{Start: time.Unix(0, 0), End: time.Unix(180, 0), Step: time.Minute}
	m := NewMerger(p)
	m.AddGaps(Node{ID: "idle"}, nil)
	m.AddLostNode(Node{ID: "ingress"}, p.At(2))
	h := History{Period: p, Gaps: m.gaps}
	zeros := &samplespb.Series{Subject: &samplespb.Subject{Kind: Route}, Points: []*samplespb.Point{{Step: 0}, {Step: 1}, {Step: 2}}}
	if before, after := h.GapsAt(zeros, 1), h.GapsAt(zeros, 2); len(before) != 1 || len(after) != 0 {
		t.Errorf("got %v before the removal and %v after it", before, after)
	}
}
