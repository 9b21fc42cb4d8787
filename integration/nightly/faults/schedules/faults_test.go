package schedules

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
)

// fault is a failure or an operator action that a schedule can inject. Its effect lasts until the node is repaired or
// the schedule ends.
type fault struct {
	name string
	do   func(step)
}

// step is one injection of a fault: the cluster, the target node and the random source.
type step struct {
	*trial
	node *cluster.Node
	rand *rand.Rand
}

var faults = []fault{
	{"crash", func(s step) { s.Crash(s.node) }},
	{"crash within a write", func(s step) {
		s.clients.start(s.ctx, s.rand, s.node)
		s.CrashAtEntry(s.node, 1, 5*time.Millisecond)
	}},
	{"crash of all nodes", func(s step) {
		for _, n := range s.nodes {
			s.Crash(n)
		}
		s.repair(s.nodes...)
	}},
	{"power loss", func(s step) { s.PowerOff(s.node) }},
	{"restart", func(s step) {
		s.node.Faults.Clear() // a daemon whose disk stalls cannot stop
		s.StopGracefully(s.node)
		s.Restart(s.node)
	}},
	{"CPU starvation", condition(func(c *cluster.Condition, r *rand.Rand) { c.Timeslice = upTo(r, 5*time.Second) })},
	{"very short terms", func(s step) { shortTerms(s) }},

	{"isolation", func(s step) { s.Isolate(s.node) }},
	{"short isolation", func(s step) { s.isolateBriefly(s.node) }},
	{"short isolation of a slow task", func(s step) {
		hosts := func(n *cluster.Node) bool { return len(scenario.ServingTaskIDs(s.Cluster, slowWorkload, n)) > 0 }
		s.isolateBriefly(pickWhere(s.rand, s.nodes, func(n *cluster.Node) bool { return s.State() != nil && hosts(n) }))
	}},
	{"outbound traffic dropped", func(s step) { cut(s.node, s.nodes...) }},
	{"inbound traffic dropped", func(s step) {
		for _, n := range s.nodes {
			cut(n, s.node)
		}
	}},
	{"one-way partition of one link", func(s step) {
		cut(s.node, pickWhere(s.rand, s.nodes, func(n *cluster.Node) bool { return n != s.node }))
	}},
	{"connections reset", func(s step) { s.node.Faults.ResetConnections() }},
	{"delay", condition(func(c *cluster.Condition, r *rand.Rand) { c.Delay = upTo(r, 300*time.Millisecond) })},
	{"loss", condition(func(c *cluster.Condition, r *rand.Rand) { c.Loss = 0.6 * r.Float64() })},
	{"duplication", condition(func(c *cluster.Condition, r *rand.Rand) { c.Duplication = r.Float64() })},

	{"disk stall", stall},
	{"slow disk", condition(func(c *cluster.Condition, r *rand.Rand) { c.DiskDelay = upTo(r, 400*time.Millisecond) })},
	{"failed writes", condition(func(c *cluster.Condition, _ *rand.Rand) { c.DiskFails = true })},
	// Like a suspended host, a leader that is stuck in a write does not detect that it was deposed.
	{"isolation within a stalled write", func(s step) {
		stall(s)
		s.clients.start(s.ctx, s.rand, s.node)
		time.Sleep(10 * time.Millisecond)
		s.Isolate(s.node)
	}},

	{"clock jump", condition(func(c *cluster.Condition, r *rand.Rand) { c.ClockOffset = upTo(r, 12*time.Hour) - 6*time.Hour })},

	{"leader transfer", func(s step) {
		s.request(func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := quorumpb.NewLeaderServiceClient(conn).TransferLeadership(ctx, &quorumpb.TransferLeadershipRequest{From: s.node.ID})
			return err
		})
	}},
	{"membership change", changeMembership},
	{"release", release},
	{"scaling", func(s step) {
		scale := &controlpb.ScaleServiceRequest{Service: workload, Replicas: 1 + s.rand.Uint32N(3)}
		s.request(func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := controlpb.NewServiceServiceClient(conn).ScaleService(ctx, scale)
			return err
		})
	}},
}

var stall = condition(func(c *cluster.Condition, _ *rand.Rand) { c.DiskStalls = true })

func condition(edit func(*cluster.Condition, *rand.Rand)) func(step) {
	return func(s step) { s.node.Faults.Set(func(c *cluster.Condition) { edit(c, s.rand) }) }
}

func cut(from *cluster.Node, to ...*cluster.Node) {
	from.Faults.Set(func(c *cluster.Condition) { c.Unreached = append(c.Unreached, to...) })
}

// isolateBriefly cuts a node off for 2 to 8 s, which is around the length of its lease.
func (s step) isolateBriefly(n *cluster.Node) {
	s.Isolate(n)
	time.Sleep(2*time.Second + upTo(s.rand, 6*time.Second))
	s.Heal(n)
}

// changeMembership promotes a worker. If there is no worker, it demotes the step's node.
func changeMembership(s step) {
	update := &controlpb.UpdateNodeRequest{Node: s.node.ID, Spec: &clusterpb.NodeSpec{
		Availability: clusterpb.NodeSpec_AVAILABILITY_ACTIVE, Role: clusterpb.NodeRole_NODE_ROLE_WORKER,
	}}
	for n := range s.State().Nodes() {
		if n.GetRole() == clusterpb.NodeRole_NODE_ROLE_WORKER {
			update.Node, update.Spec.Role = n.GetId(), clusterpb.NodeRole_NODE_ROLE_MANAGER
		}
	}
	s.request(func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := controlpb.NewNodeServiceClient(conn).UpdateNode(ctx, update)
		return err
	})
}

// release updates the workload. Half of the releases fit no node, and are rolled back at their deadline.
func release(s step) {
	spec := cluster.Spec(workload, 1+s.rand.Uint32N(3))
	spec.Update = &clusterpb.UpdateConfig{
		FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK, ProgressDeadline: durationpb.New(20 * time.Second), Bake: durationpb.New(upTo(s.rand, 5*time.Second)),
	}
	pod.Main(spec.GetTask()).Env = []string{fmt.Sprint("RELEASE=", s.rand.Uint32())}
	if s.rand.IntN(2) == 0 {
		spec.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.labels.zone==typo"}}
	}
	s.request(func(ctx context.Context, conn *grpc.ClientConn) error {
		services := controlpb.NewServiceServiceClient(conn)
		got, err := services.GetService(ctx, &controlpb.GetServiceRequest{Service: workload})
		if err != nil {
			return err
		}
		_, err = services.UpdateService(ctx, &controlpb.UpdateServiceRequest{Service: workload, Version: got.GetService().GetVersion(), Spec: spec})
		if errdefs.IsConflict(err) {
			return nil // another operator was faster
		}
		return err
	})
}

// request makes an operator's call in the background. The cluster may reject it as unsafe.
func (s step) request(query func(context.Context, *grpc.ClientConn) error) {
	s.clients.calls.Go(func() {
		err := s.clients.retry(s.ctx, s.rand, func(ctx context.Context, n *cluster.Node) error { return query(ctx, s.clients.conns[n]) })
		if err != nil && !errdefs.IsFailedPrecondition(err) {
			s.T().Errorf("operator request failed: %v", err)
		}
	})
}
