package history

import (
	"context"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/internal/api/samples"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
	"github.com/muster/muster/raftstore/journal"
	"github.com/muster/muster/raftstore/journal/milestone"
)

func TestRemovalOutlastsTheJournal(t *testing.T) {
	removal := &eventspb.Event{Position: &eventspb.Position{Index: 1, Number: 1}, Time: timestamppb.Now(), Type: event.Service, Action: event.Remove, Id: "web"}
	var (
		events   journal.Journal
		timeline milestone.Log
	)
	timeline.Append(&eventspb.Milestone{First: removal})
	events.Restore(&eventspb.Journal{Gap: &eventspb.Gap{Through: removal.GetPosition()}})
	if got := new(removals).update(events.View(), timeline.Saved(), time.Now()); got["web"] == nil {
		t.Errorf("got %v", got)
	}
}

// fakeNode sends some services, each with a point for every step, and then returns err.
type fakeNode struct {
	samplespb.UnimplementedSampleServiceServer

	services int
	err      error
}

func (n fakeNode) ReadSamples(r *samplespb.ReadSamplesRequest, stream samplespb.SampleService_ReadSamplesServer) error {
	p, _ := samples.PeriodOf(r.GetPeriod())
	points := make([]*samplespb.Point, p.Len())
	for step := range points {
		points[step] = &samplespb.Point{Step: uint32(step)}
	}
	_ = stream.Send(new(samplespb.ReadSamplesResponse))
	for i := range n.services {
		subject := &samplespb.Subject{Kind: samples.Service, Id: strconv.Itoa(i)}
		_ = stream.Send(&samplespb.ReadSamplesResponse{Series: []*samplespb.Series{{Subject: subject, Points: points}}})
	}
	return n.err
}

// readWeek requests each minute of a week from a node, while other requests hold some points. A nil node has an older
// version.
func readWeek(t *testing.T, node samplespb.SampleServiceServer, otherPoints int64) (h samples.History, err error) {
	t.Helper()
	listener, server := bufconn.Listen(1<<16), grpc.NewServer()
	if node != nil {
		samplespb.RegisterSampleServiceServer(server, node)
	}
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	dial := func(_, addr string) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:"+addr, append(rpcerror.DialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))...)
	}
	p := samples.Period{Start: time.Unix(60, 0), End: time.Unix(60, 0).Add(samples.Retention), Step: time.Minute}
	q := &query{period: p, merger: samples.NewMerger(p), allPoints: new(atomic.Int64)}
	q.allPoints.Store(otherPoints)
	err = q.addNode(t.Context(), &clusterpb.Node{Id: "w1", Description: &clusterpb.NodeDescription{ControlAddr: "w1"}}, dial)
	_ = q.merger.Send(func(*samplespb.Subject) bool { return true }, func(r *samplespb.GetHistoryResponse) error {
		h.Series, h.Gaps = append(h.Series, r.GetSeries()...), append(h.Gaps, r.GetGaps()...)
		return nil
	})
	return h, err
}

func TestOlderNodeIsAGap(t *testing.T) {
	if h, err := readWeek(t, nil, 0); err != nil || len(h.Gaps) != 1 || samples.Describe(h.Gaps[0]) != "node w1: "+samples.OlderVersion {
		t.Errorf("got %v, %v", h.Gaps, err)
	}
}

func TestResponsesAreMergedAsTheyArrive(t *testing.T) {
	if h, err := readWeek(t, fakeNode{services: 2, err: io.ErrUnexpectedEOF}, 0); err != nil || len(h.Series) != 2 || len(h.Gaps) != 1 {
		t.Errorf("got %d series, the gaps %v and %v", len(h.Series), h.Gaps, err)
	}
}

func TestLargeRequestsShareTheLimit(t *testing.T) {
	for _, tt := range []struct {
		services    int
		otherPoints int64
		isRejected  bool
	}{{21, 0, false}, {1, samples.MaxPoints, false}, {21, samples.MaxPoints, true}} {
		_, err := readWeek(t, fakeNode{services: tt.services}, tt.otherPoints)
		if tt.isRejected && !errdefs.IsResourceExhausted(err) || !tt.isRejected && err != nil {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
