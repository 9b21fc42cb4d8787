package samplelog

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/internal/api/samples"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// Server implements SampleService, and the HistoryService of a worker.
type Server struct {
	samplespb.UnimplementedSampleServiceServer
	samplespb.UnimplementedHistoryServiceServer

	Log  *Log
	Node samples.Node
	// ErrOnWorker returns the error for a request that needs other nodes.
	ErrOnWorker func() error
}

// ReadSamples returns the node's samples.
func (s Server) ReadSamples(r *samplespb.ReadSamplesRequest, stream samplespb.SampleService_ReadSamplesServer) error {
	p, err := samples.PeriodOf(r.GetPeriod())
	if err != nil {
		return err
	}
	found, err := s.Log.read(stream.Context(), p, r.GetSelector())
	if err != nil {
		return err
	}
	if err := stream.Send(&samplespb.ReadSamplesResponse{Gaps: found.gaps()}); err != nil {
		return err
	}
	return found.send(func(series []*samplespb.Series) error {
		return stream.Send(&samplespb.ReadSamplesResponse{Series: series})
	})
}

// GetHistory serves a request for only this node. Its services have no labels, because a worker does not receive them.
func (s Server) GetHistory(r *samplespb.GetHistoryRequest, stream samplespb.HistoryService_GetHistoryServer) error {
	if !slices.Equal(r.GetNodeIds(), []string{s.Node.ID}) {
		return s.ErrOnWorker()
	}
	p, err := samples.Resolve(r, time.Now())
	if err = cmp.Or(err, samples.CheckSelection(r)); err != nil {
		return err
	}
	found, err := s.Log.read(stream.Context(), p, r.GetSelector())
	if err != nil {
		return err
	}
	merger := samples.NewMerger(p)
	merger.AddGaps(s.Node, found.gaps())
	if err := found.send(func(series []*samplespb.Series) error { return merger.AddSeries(s.Node, series) }); err != nil {
		return err
	}
	return merger.Send(func(*samplespb.Subject) bool { return true }, stream.Send)
}
