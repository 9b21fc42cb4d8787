package samples

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	samplespb "github.com/muster/muster/proto/samples/v1"
)

// OlderVersion is the reason for the gap of a node that records no samples.
const OlderVersion = "it runs an older version of muster"

// leftCluster is the reason for the gap of a removed node.
const leftCluster = "it has left the cluster"

// History is the samples of a period.
type History struct {
	Period
	Series []*samplespb.Series
	Gaps   []*samplespb.Gap
}

// Load requests a history from a manager. A node that is down or has an older version causes a gap, not an error.
func Load(ctx context.Context, conn grpc.ClientConnInterface, r *samplespb.GetHistoryRequest) (History, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	h, err := receive(ctx, conn, r)
	if !errdefs.IsNotImplemented(err) {
		return h, err
	}
	p, err := Resolve(r, time.Now())
	return History{Period: p, Gaps: []*samplespb.Gap{p.Gap(OlderVersion)}}, err
}

func receive(ctx context.Context, conn grpc.ClientConnInterface, r *samplespb.GetHistoryRequest) (h History, err error) {
	stream, err := samplespb.NewHistoryServiceClient(conn).GetHistory(ctx, r)
	if err != nil {
		return History{}, err
	}
	var period *samplespb.Period
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			h.Period, err = PeriodOf(period)
			return h, err
		}
		if err != nil {
			return History{}, err
		}
		if resp.GetPeriod() != nil {
			period, h.Gaps = resp.GetPeriod(), resp.GetGaps()
		}
		h.Series = append(h.Series, resp.GetSeries()...)
	}
}

// OfKind returns the series of one kind.
func (h History) OfKind(k samplespb.Kind) []*samplespb.Series {
	return slices.DeleteFunc(slices.Clone(h.Series), func(s *samplespb.Series) bool { return s.GetSubject().GetKind() != k })
}

// Points returns the point of each step. It is nil for a step without samples.
func (h History) Points(s *samplespb.Series) []*samplespb.Point {
	points := make([]*samplespb.Point, h.Len())
	for _, p := range s.GetPoints() {
		if int(p.GetStep()) < len(points) {
			points[p.GetStep()] = p
		}
	}
	return points
}

// GapsAt returns the gaps that may have left a step of a series incomplete. A node that has other samples of the
// period, but none of this series, counts only for a step without a point.
func (h History) GapsAt(s *samplespb.Series, step int) (gaps []*samplespb.Gap) {
	subject, start, end := s.GetSubject(), h.At(step), h.At(step+1)
	for _, g := range h.Gaps {
		overlaps := g.GetStart().AsTime().Before(end) && g.GetEnd().AsTime().After(start)
		ofOtherNode := subject.GetNodeId() != "" && subject.GetNodeId() != g.GetNodeId()
		if !overlaps || ofOtherNode || g.GetOnlyRoutes() && subject.GetKind() != Route {
			continue
		}
		_, hasPoint := slices.BinarySearchFunc(s.GetPoints(), step, func(p *samplespb.Point, step int) int { return int(p.GetStep()) - step })
		hasNoLaterSamples := !g.GetEnd().AsTime().Before(h.End) || g.GetReason() == leftCluster
		if hasNoLaterSamples || !hasPoint || slices.Contains(s.GetNodeIds(), g.GetNodeId()) {
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// Describe returns the node and the reason of a gap.
func Describe(g *samplespb.Gap) string {
	if g.GetNodeName() == "" {
		return "the connected node: " + g.GetReason()
	}
	return "node " + g.GetNodeName() + ": " + g.GetReason()
}
