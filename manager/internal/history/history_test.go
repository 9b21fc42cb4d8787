package history

import (
	"context"
	"net"
	"testing"
	"time"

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

func TestOlderNodeIsAGap(t *testing.T) {
	listener, older := bufconn.Listen(1<<16), grpc.NewServer()
	go func() { _ = older.Serve(listener) }()
	defer older.Stop()
	dial := func(_, addr string) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:"+addr, append(rpcerror.DialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))...)
	}
	p := samples.Period{Start: time.Unix(60, 0), End: time.Unix(120, 0), Step: time.Minute}
	q := &query{period: p, merger: samples.NewMerger(p)}
	if err := q.addNode(t.Context(), &clusterpb.Node{Id: "w1", Description: &clusterpb.NodeDescription{ControlAddr: "w1"}}, dial); err != nil {
		t.Fatal(err)
	}
	var gaps []*samplespb.Gap
	_ = q.merger.Send(nil, func(r *samplespb.GetHistoryResponse) error {
		gaps = append(gaps, r.GetGaps()...)
		return nil
	})
	if len(gaps) != 1 || samples.Describe(gaps[0]) != "node w1: "+samples.OlderVersion {
		t.Errorf("got %v", gaps)
	}
}
