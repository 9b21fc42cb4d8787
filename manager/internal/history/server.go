// Package history combines the samples of all nodes. It adds the labels and stacks, which workers do not receive, and
// by which package authz filters the response.
package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/forward"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	samplespb "github.com/muster/muster/proto/samples/v1"
	"github.com/muster/muster/raftstore/journal"
	"github.com/muster/muster/raftstore/journal/milestone"
	"github.com/muster/muster/raftstore/state"
)

const (
	// parallel is the number of nodes that are queried concurrently.
	parallel = 32
	// connectTimeout and readTimeout apply to one node.
	connectTimeout, readTimeout = 3 * time.Second, 20 * time.Second
	// maxReason limits a node's error in a gap, in bytes.
	maxReason = 200
	// smallPoints is the size up to which a request is served even if others have reached [samples.MaxPoints] together.
	smallPoints = samples.MaxPoints / 10
)

// Server implements HistoryService.
type Server struct {
	samplespb.UnimplementedHistoryServiceServer

	State      func() *state.State
	Events     *journal.Journal
	Milestones *milestone.Log
	// Dial prepares a connection to the control port of a node.
	Dial func(id, addr string) (*grpc.ClientConn, error)

	removals removals
	points   atomic.Int64
}

// GetHistory returns the series of a period.
func (s *Server) GetHistory(r *samplespb.GetHistoryRequest, stream samplespb.HistoryService_GetHistoryServer) error {
	p, err := samples.Resolve(r, time.Now())
	if err = cmp.Or(err, samples.CheckSelection(r)); err != nil {
		return err
	}
	st := s.State()
	nodes, err := selectNodes(st, r.GetNodeIds())
	if err != nil {
		return err
	}
	known := catalog{st: st, removed: s.removals.update(s.Events.View(), s.Milestones.Saved(), time.Now())}
	sel := known.expand(r.GetSelector())
	q := &query{period: p, selector: sel, allPoints: &s.points, merger: samples.NewMerger(p)}
	defer func() { s.points.Add(-int64(q.merger.Points())) }()
	g, ctx := errgroup.WithContext(stream.Context())
	g.SetLimit(parallel)
	for _, n := range nodes {
		g.Go(func() error { return q.addNode(ctx, n, s.Dial) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if len(r.GetNodeIds()) == 0 {
		known.addRemovedNodes(q.merger)
		known.addCurrent(q.merger)
	}
	return q.merger.Send(func(subject *samplespb.Subject) bool { return known.complete(subject, sel) }, stream.Send)
}

func selectNodes(st *state.State, ids []string) (nodes []*clusterpb.Node, err error) {
	if state.NodeCount(st) == 0 {
		return nil, errdefs.ErrUnavailable.WithMessage("this manager has not loaded the cluster's state yet")
	}
	if len(ids) == 0 {
		return slices.Collect(st.Nodes()), nil
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		n, ok := st.Node(id)
		if !ok {
			return nil, fmt.Errorf("no node has the id %s: %w", text.Quote(id), errdefs.ErrNotFound)
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// query is a request to several nodes.
type query struct {
	period   samples.Period
	selector *samplespb.Selector
	// allPoints is the number of points that all requests have in memory.
	allPoints *atomic.Int64

	mu     sync.Mutex
	merger *samples.Merger
}

// addNode merges the samples of a node, or a gap if it fails. It fails only if the request is too large or was canceled.
func (q *query) addNode(ctx context.Context, n *clusterpb.Node, dial func(id, addr string) (*grpc.ClientConn, error)) error {
	source := samples.Node{ID: n.GetId(), Name: lifecycle.NodeName(n), JoinedAt: n.GetCreatedAt().AsTime()}
	var errMerge error
	gaps, err := q.read(ctx, n, dial, func(series []*samplespb.Series) error {
		errMerge = q.merge(source, series)
		return errMerge
	})
	switch {
	case errMerge != nil:
		return errMerge
	case ctx.Err() != nil:
		return ctx.Err()
	case errdefs.IsInvalidArgument(err):
		return samples.ErrTooManyPoints() // the rest of the request is valid
	case err != nil:
		gaps = []*samplespb.Gap{q.period.Gap(reason(err))}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.merger.AddGaps(source, gaps)
	return nil
}

// merge adds one response of a node. It fails if this request has too many points, alone or together with others.
func (q *query) merge(source samples.Node, series []*samplespb.Series) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	before := q.merger.Points()
	err := q.merger.AddSeries(source, series)
	all := q.allPoints.Add(int64(q.merger.Points() - before))
	if err == nil && all > samples.MaxPoints && q.merger.Points() > smallPoints {
		return errdefs.ErrResourceExhausted.WithMessage("this manager is serving other large requests for samples: retry, or use a longer step")
	}
	return err
}

func reason(err error) string {
	switch {
	case errdefs.IsNotImplemented(err):
		return samples.OlderVersion
	case errdefs.IsDeadlineExceeded(err):
		return "it did not respond in time"
	case errdefs.IsUnavailable(err):
		return "it is unreachable"
	}
	return text.Clean(errtext.Line(err), maxReason)
}

// read returns the gaps of a node. It passes each response's series to add, so that memory does not grow with the number
// of nodes.
func (q *query) read(
	ctx context.Context, n *clusterpb.Node, dial func(id, addr string) (*grpc.ClientConn, error), add func([]*samplespb.Series) error,
) ([]*samplespb.Gap, error) {
	addr := n.GetDescription().GetControlAddr()
	if lifecycle.Down(n) || addr == "" {
		return nil, errors.New("it is down")
	}
	conn, err := dial(n.GetId(), addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if !forward.Connect(ctx, conn, connectTimeout) {
		return nil, errdefs.ErrUnavailable
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	stream, err := samplespb.NewSampleServiceClient(conn).ReadSamples(ctx, &samplespb.ReadSamplesRequest{Period: q.period.Message(), Selector: q.selector})
	if err != nil {
		return nil, err
	}
	return receive(stream, add)
}

func receive(stream samplespb.SampleService_ReadSamplesClient, add func([]*samplespb.Series) error) ([]*samplespb.Gap, error) {
	first, err := stream.Recv()
	for size := 0; err == nil; {
		var resp *samplespb.ReadSamplesResponse
		if resp, err = stream.Recv(); errors.Is(err, io.EOF) {
			return first.GetGaps(), nil
		}
		if err != nil {
			return nil, err
		}
		for _, s := range resp.GetSeries() {
			size += max(1, len(s.GetPoints()))
		}
		if size > samples.MaxPoints {
			return nil, errors.New("it sent too many samples")
		}
		err = add(resp.GetSeries())
	}
	return nil, err
}
