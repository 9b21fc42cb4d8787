package observe

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/api/samples"
	samplespb "github.com/muster/muster/proto/samples/v1"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
)

// historyLifetime is how long a live page reuses its history. Each query reads files on all nodes.
const historyLifetime = samples.Resolution / 3

// loadHistory returns the samples of a subject.
func loadHistory(ctx context.Context, r *ui.Request, s *ui.Subject, p period) (samples.History, error) {
	request := historyRequest(s)
	request.Since, request.Step = timestamppb.New(p.Start), durationpb.New(p.step())
	if p.Range == "" {
		request.Until = timestamppb.New(p.End)
	}
	h, err := History(ctx, r, request)
	if route := s.Route.GetRoute().GetRoute(); route != nil {
		h.Series = slices.DeleteFunc(slices.Clone(h.Series), func(series *samplespb.Series) bool {
			subject := series.GetSubject()
			return subject.GetPath() != spec.RoutePath(route) || subject.GetExact() != route.GetExact()
		})
	}
	return h, err
}

// History is like [samples.Load], but a live page reuses the result for a while. A page must make only one such call.
func History(ctx context.Context, r *ui.Request, request *samplespb.GetHistoryRequest) (samples.History, error) {
	if time.Since(r.History.At) < historyLifetime {
		return r.History.Samples, nil
	}
	h, err := samples.Load(ctx, r.Conn, request)
	if err == nil && r.Live {
		r.History = ui.History{Samples: h, At: time.Now()}
	}
	return h, err
}

func historyRequest(s *ui.Subject) *samplespb.GetHistoryRequest {
	switch {
	case s.Stack != nil:
		return &samplespb.GetHistoryRequest{Selector: &samplespb.Selector{Stacks: []string{s.Title}}}
	case s.Route != nil:
		hosts := []string{s.Route.GetRoute().GetRoute().GetHost()}
		return &samplespb.GetHistoryRequest{Selector: &samplespb.Selector{Kinds: []samplespb.Kind{samples.Route}, Hosts: hosts}}
	case s.Kind == whypb.Kind_KIND_NODE:
		return &samplespb.GetHistoryRequest{NodeIds: []string{s.SortedNodes()[0].GetId()}}
	}
	return &samplespb.GetHistoryRequest{Selector: &samplespb.Selector{Services: s.ServiceIDs, Volumes: s.VolumeNames}}
}

// describeGaps names the causes of the gaps that affect some series. Without series, every gap may have.
func describeGaps(h samples.History) (lines []string) {
	affected := h.Gaps
	if len(h.Series) > 0 {
		affected = nil
		for _, kind := range []samplespb.Kind{samples.Service, samples.Route, samples.Volume, samples.Disk} {
			series := h.OfKind(kind)
			for total, step := samples.Sum(series...), 0; len(series) > 0 && step < h.Len(); step++ {
				affected = append(affected, h.GapsAt(total, step)...)
			}
		}
	}
	for _, g := range affected {
		lines = append(lines, samples.Describe(g))
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}
