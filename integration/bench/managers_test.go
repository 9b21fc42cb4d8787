package bench

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
)

// BenchmarkLeaderTransfer rotates leadership while a client writes continuously without retries. It measures the time
// from the transfer request to the new leader's first write.
func BenchmarkLeaderTransfer(b *testing.B) {
	c := fleet.Start(b, 3, 3)
	conn, err := grpc.NewClient("unix://"+c.Nodes[0].Socket(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	request := func() context.Context { return call.WithRequestID(b.Context(), id.New()) }
	write := func(n *nodes.Node) {
		r := &controlpb.UpdateNodeRequest{Node: n.Name, Spec: &clusterpb.NodeSpec{Labels: map[string]string{"write": id.New()}}}
		if _, err := controlpb.NewNodeServiceClient(conn).UpdateNode(request(), r); err != nil {
			b.Errorf("a write failed: %v", err)
		}
	}
	var (
		writer       sync.WaitGroup
		done         atomic.Bool
		writes, took []time.Duration
	)
	writer.Go(func() {
		for !done.Load() {
			writes = append(writes, timed(func() { write(c.Nodes[0]) }))
		}
	})
	for i := range 20 {
		time.Sleep(500 * time.Millisecond) // writes continue, and the nodes find the leader
		took = append(took, timed(func() {
			r := &quorumpb.TransferLeadershipRequest{To: c.Nodes[(i+1)%3].Name}
			if _, err := quorumpb.NewLeaderServiceClient(conn).TransferLeadership(request(), r); err != nil {
				b.Error(err)
			}
			write(c.Nodes[1])
		}))
	}
	done.Store(true)
	writer.Wait()
	report(b, "transfer-s", took)
	b.ReportMetric(slices.Max(took).Seconds(), "transfer-max-s")
	b.ReportMetric(slices.Max(writes).Seconds(), "write-max-s")
	b.ReportMetric(float64(len(writes)), "writes")
}

// BenchmarkJoin measures the commands that join a node and change its role. Each returns once the
// node is working in that role.
func BenchmarkJoin(b *testing.B) {
	c := fleet.Start(b, 3, 2)
	first, last := c.Nodes[0], c.Nodes[2]
	took := make(map[string][]time.Duration)
	for range rounds {
		for _, role := range []string{"manager", "worker"} {
			last.MustMuster("swarm", "leave")
			took["join-"+role] = append(took["join-"+role], timed(func() { c.Join(last, role) }))
		}
		for _, verb := range []string{"promote", "demote"} {
			took[verb] = append(took[verb], timed(func() { first.MustMuster("node", verb, last.Name) }))
		}
	}
	for name, took := range took {
		report(b, name+"-s", took)
	}
}
