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
	q := &query{period: p, selector: sel, merger: samples.NewMerger(p)}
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

	mu     sync.Mutex
	merger *samples.Merger
}

// addNode merges the samples of a node, or a gap if it fails. It fails only if the request is too large or was canceled.
func (q *query) addNode(ctx context.Context, n *clusterpb.Node, dial func(id, addr string) (*grpc.ClientConn, error)) error {
	found, err := q.read(ctx, n, dial)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errdefs.IsInvalidArgument(err):
		return samples.ErrTooManyPoints() // the rest of the request is valid
	case err != nil:
		found = &samplespb.ReadSamplesResponse{Gaps: []*samplespb.Gap{q.period.Gap(reason(err))}}
	}
	source := samples.Node{ID: n.GetId(), Name: lifecycle.NodeName(n), JoinedAt: n.GetCreatedAt().AsTime()}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.merger.AddGaps(source, found.GetGaps())
	return q.merger.AddSeries(source, found.GetSeries())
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

// read returns all responses of a node as one.
func (q *query) read(ctx context.Context, n *clusterpb.Node, dial func(id, addr string) (*grpc.ClientConn, error)) (*samplespb.ReadSamplesResponse, error) {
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
	return receive(stream)
}

func receive(stream samplespb.SampleService_ReadSamplesClient) (*samplespb.ReadSamplesResponse, error) {
	all, err := stream.Recv()
	for size := 0; err == nil; {
		var resp *samplespb.ReadSamplesResponse
		if resp, err = stream.Recv(); errors.Is(err, io.EOF) {
			return all, nil
		}
		for _, s := range resp.GetSeries() {
			size += max(1, len(s.GetPoints()))
		}
		if size > samples.MaxPoints {
			return nil, errors.New("it sent too many samples")
		}
		all.Series = append(all.Series, resp.GetSeries()...)
	}
	return nil, err
}
