package events_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/api/events"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// BenchmarkFollowers sends 10,000 task changes per second to an on-disk raft member for ten seconds. The 100,000
// events are three times the journal's capacity. Twenty clients follow over TCP, and each must get every event once
// and in order.
func BenchmarkFollowers(b *testing.B) {
	const (
		followers, perSecond, batch = 20, 10_000, 100
		total                       = 10 * perSecond
	)
	store := startLeader(b)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	server := grpc.NewServer()
	defer server.Stop()
	eventspb.RegisterEventServiceServer(server, &events.Server{Store: store, Journal: store.Events})
	go func() { _ = server.Serve(listener) }()
	for b.Loop() {
		g, ctx := errgroup.WithContext(b.Context())
		after, start := store.Events.View().Last(), time.Now()
		for range followers {
			g.Go(func() error { return readAll(ctx, listener.Addr().String(), after, total) })
		}
		for sent := 0; sent < total; {
			for _, changes := range taskLifecycles(batch) {
				sent += batch
				time.Sleep(time.Until(start.Add(time.Duration(sent) * time.Second / perSecond)))
				must(b, store.Propose(b.Context(), changes...))
			}
		}
		written := time.Now()
		must(b, g.Wait())
		b.ReportMetric(total/time.Since(start).Seconds(), "changes/s")
		b.ReportMetric(time.Since(written).Seconds()*1000, "ms-behind")
		b.ReportMetric(float64(proto.Size(store.Events.View().Saved()))/(1<<20), "MiB-kept")
	}
}

// taskLifecycles returns the commands that take n tasks from creation to deletion.
func taskLifecycles(n int) (commands [4][]*raftpb.Change) {
	service, node := id.New(), id.New()
	template := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "nginx:1.29"}}}
	for slot := range uint32(n) {
		t := &clusterpb.Task{Id: id.New(), ServiceId: service, ServiceName: "web", Slot: slot, NodeId: node, Spec: template}
		for i, c := range []*raftpb.Change{
			state.CreateTask(t),
			state.ObserveTask(t.GetId(), &clusterpb.TaskStatus{State: lifecycle.Running}),
			state.ObserveTask(t.GetId(), &clusterpb.TaskStatus{State: lifecycle.Failed, Err: "exit status 1"}),
			state.DeleteTask(t.GetId()),
		} {
			commands[i] = append(commands[i], c)
		}
	}
	return commands
}

func readAll(ctx context.Context, addr string, after *eventspb.Position, n int) error {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := eventspb.NewEventServiceClient(conn).WatchEvents(ctx, &eventspb.WatchEventsRequest{After: after})
	for n > 0 && err == nil {
		var r *eventspb.WatchEventsResponse
		r, err = stream.Recv()
		for _, e := range r.GetEvents() {
			if r.GetGap() != nil || !event.Before(after, e.GetPosition()) {
				return fmt.Errorf("event after %v is %v, gap %v", after, e.GetPosition(), r.GetGap())
			}
			after, n = e.GetPosition(), n-1
		}
	}
	return err
}

func startLeader(b *testing.B) *raftstore.Store {
	b.Helper()
	_, link := raft.NewInmemTransport("m1")
	s, err := raftstore.Open(b.Context(), raftstore.Config{ID: "m1", Dir: b.TempDir(), Transport: link})
	must(b, err)
	done := make(chan error, 1)
	go func() { done <- s.Run(b.Context()) }()
	b.Cleanup(func() { must(b, <-done) })
	must(b, s.Bootstrap(b.Context()))
	must(b, s.AwaitLeadership(b.Context()))
	return s
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
