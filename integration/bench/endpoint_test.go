package bench

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/dispatcher/dispatchertest"
	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/dns"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/seal"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
	"github.com/muster/muster/worker"
	"github.com/muster/muster/worker/executor/executortest"
	workerstate "github.com/muster/muster/worker/state"
)

const (
	manyServices = 10_000 // each has three tasks
	realNodes    = 3      // each has a kernel, a resolver and one task
	otherNodes   = 100    // these hold the remaining tasks and exist only in the cluster state
)

// BenchmarkEndpointToKernels measures the latency of one endpoint change among 10,000 services of three
// tasks. The measurement starts when the leader applies the log entry. It ends when three nodes have
// acknowledged that the change is on disk, in the kernel and in the resolver. The state machine, the plan,
// gRPC, the workers, nftables and the resolvers are real and share this host; raft and TLS are excluded.
// Removing an endpoint takes longer than adding one, because each node's 1,000 flows are also searched for UDP
// flows to the removed endpoint.
func BenchmarkEndpointToKernels(b *testing.B) {
	const endpoints, pause = 400, 25 * time.Millisecond
	needs.Root(b, "network namespaces")
	needs.Programs(b, "ip", "nsenter")
	l := newLeader(b, largeState(b))
	unhealthy := &clusterpb.HealthStatus{State: clusterpb.HealthStatus_STATE_UNHEALTHY}
	turn := func(task int, health *clusterpb.HealthStatus) time.Duration {
		time.Sleep(pause) // measure each change separately
		status := &clusterpb.TaskStatus{State: lifecycle.Running, Health: health}
		return timed(func() { l.change(state.ObserveTask(fmt.Sprint("t", task), status)) })
	}
	var leaves, joins []time.Duration
	for b.Loop() {
		for task := realNodes; task < 3*manyServices; task += 3 * manyServices / endpoints {
			leaves, joins = append(leaves, turn(task, unhealthy)), append(joins, turn(task, nil))
		}
	}
	for name, took := range map[string][]time.Duration{"leaves": leaves, "joins": joins} {
		slices.Sort(took)
		for _, percent := range []int{10, 50, 99} {
			b.ReportMetric(took[len(took)*percent/100].Seconds()*1000, fmt.Sprintf("%s-p%d-ms", name, percent))
		}
	}
}

func nodeID(i int) string   { return fmt.Sprint("n", i) }
func dataAddr(i int) string { return fmt.Sprint("192.0.2.", i+1) }

// largeState returns the cluster state. The first tasks run on the real nodes.
func largeState(b *testing.B) *state.State {
	b.Helper()
	s := storetest.Apply(b, state.NewState(), state.CreateCluster(&raftpb.CreateCluster{Id: "c", Spec: &clusterpb.ClusterSpec{}}),
		storetest.Ingress("10.0.0.0/16"), storetest.Network("back", "back", "10.1.0.0/16"))
	for i := range realNodes + otherNodes {
		s = storetest.Apply(b, s, state.PutNode(&raftpb.PutNode{Id: nodeID(i)}), state.ObserveNode(&raftpb.ObserveNode{
			Id: nodeID(i), Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY}, Description: &clusterpb.NodeDescription{DataAddr: dataAddr(i)},
		}))
	}
	spec := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "web"}}, Networks: storetest.Networks("back")}
	outer, inner := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.1.0.1")
	for i := range 3 * manyServices {
		id, service, node, observed := fmt.Sprint("t", i), fmt.Sprint("s", i/3), realNodes+i%otherNodes, lifecycle.Running
		if i < realNodes {
			node, observed = i, lifecycle.Accepted
		}
		if i%3 == 0 {
			s = storetest.Apply(b, s, state.PutService(&raftpb.PutService{Id: service, Spec: &clusterpb.ServiceSpec{Name: service, Task: spec}}))
		}
		outer, inner = outer.Next(), inner.Next()
		s = storetest.Apply(b, s,
			state.CreateTask(&clusterpb.Task{Id: id, ServiceId: service, Slot: uint32(1 + i%3), Desired: lifecycle.Running, Spec: spec}),
			state.AssignTask(id, nodeID(node), append(storetest.Attached(outer.String()), &clusterpb.Attachment{NetworkId: "back", Addresses: []string{inner.String()}})),
			state.ObserveTask(id, &clusterpb.TaskStatus{State: observed}))
	}
	return s
}

// leader sends each change to the real nodes, as the dispatcher does.
type leader struct {
	*dispatchertest.Manager

	b     *testing.B
	state *state.State
	plan  *plan.Plan
	sent  [realNodes]*plan.Set
	acks  chan uint64
}

// newLeader starts the real nodes, and returns once their tasks can resolve service names.
func newLeader(b *testing.B, s *state.State) *leader {
	b.Helper()
	l := &leader{Manager: dispatchertest.NewManager(), b: b, state: s, plan: plan.First(s, s.Index), acks: make(chan uint64, 64)}
	l.OnAck = func(_ string, index uint64) { l.acks <- index }
	wire := dispatchertest.NewNetwork()
	background(b, func(ctx context.Context) error { return wire.Serve(ctx, "leader", l.Register) })
	for i := range l.sent {
		l.sent[i] = l.plan.Set(nodeID(i))
		l.Send(nodeID(i), l.sent[i].Full())
		feed := startNode(b, i, wire)
		l.await(1)
		for until := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			found, err := feed.LookUp(b.Context(), fmt.Sprint("t", i), "tasks.s1")
			if len(found) == 3 {
				break
			}
			if time.Now().After(until) {
				b.Fatalf("the lookup by the task on %s returned %v: %v", nodeID(i), found, err)
			}
		}
	}
	return l
}

// change applies a change to one service and waits until the nodes have applied it.
func (l *leader) change(c *raftpb.Change) {
	next, outcome := l.state.Apply(l.state.Index+1, &raftpb.Command{ProposedAt: timestamppb.Now(), Changes: []*raftpb.Change{c}})
	if outcome.Err != nil {
		l.b.Fatal(outcome.Err)
	}
	touched := make(map[state.Ref]struct{})
	for _, ref := range outcome.Touched {
		touched[ref] = struct{}{}
	}
	l.state, l.plan = next, l.plan.Next(next, next.Index, touched).Plan
	for i, before := range l.sent {
		l.sent[i] = l.plan.Refresh(before)
		a, _ := l.sent[i].Since(before)
		if len(a.GetServices()) != 1 || len(a.GetServices()[0].GetVirtual()) == 0 {
			l.b.Fatalf("the delta contains %v, want one service with a VIP", a.GetServices())
		}
		l.Send(nodeID(i), a)
	}
	l.await(realNodes)
}

// await waits until the given number of nodes have acknowledged the state.
func (l *leader) await(nodes int) {
	for nodes > 0 {
		select {
		case index := <-l.acks:
			if index == l.state.Index {
				nodes--
			}
		case <-time.After(time.Minute):
			l.b.Fatalf("not all %d nodes acknowledged index %d", nodes, l.state.Index)
		}
	}
}

// resolver is a DNS feed that finds the tasks' network namespaces in a directory.
type resolver struct {
	*dns.Feed

	dir string
}

func (r resolver) Netns(taskID string) string { return filepath.Join(r.dir, taskID) }

// startNode runs a worker with a data plane and a resolver, in a network namespace
// that is connected to nothing.
func startNode(b *testing.B, i int, wire *dispatchertest.Network) *dns.Feed {
	b.Helper()
	dir, log := b.TempDir(), slog.New(slog.NewTextHandler(b.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	netns, socket := filepath.Join(dir, "node"), filepath.Join(dir, "resolver.sock")
	newNetns(b, netns, "ip link add e0 type veth", "ip link set e0 up", "ip addr add "+dataAddr(i)+"/24 dev e0")
	fillConntrack(b, netns, 1000, func(int) netip.Addr { return netip.MustParseAddr(dataAddr(i)) })
	newNetns(b, filepath.Join(dir, fmt.Sprint("t", i)), "ip link set lo up")
	db, err := workerstate.Open(filepath.Join(dir, "worker.db"), seal.NewKeyring(seal.NewKey()))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = db.Close() })
	var w *worker.Worker
	plane := ingress.New(ingress.Config{Netns: netns, TaskDir: dir, Log: log, Applied: func(index uint64) { w.Applied(index) }})
	feed := dns.NewFeed(dns.FeedConfig{Socket: socket, Log: log, Applied: func(index uint64, _ map[string]string) { w.Named(index) }})
	w, err = worker.New(worker.Config{
		NodeID: nodeID(i), Executor: executortest.New(), State: db, Plane: plane, Names: resolver{feed, dir}, Log: log,
		Managers: []string{"leader"}, Dial: wire.Dialer(nodeID(i)),
		Describe: func(context.Context) (*clusterpb.NodeDescription, error) {
			return &clusterpb.NodeDescription{DataAddr: dataAddr(i)}, nil
		},
	})
	if err != nil {
		b.Fatal(err)
	}
	background(b, func(ctx context.Context) error { return dns.Run(ctx, dns.Config{Socket: socket, Log: log}) }, feed.Run, plane.Run, w.Run)
	return feed
}

// newNetns creates a network namespace for the duration of the benchmark, and runs commands in it.
func newNetns(b *testing.B, path string, commands ...string) {
	b.Helper()
	if err := namespace.Create(path); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = namespace.Delete(path) })
	for _, command := range commands {
		if out, err := exec.CommandContext(b.Context(), "nsenter", "--net="+path, "sh", "-c", command).CombinedOutput(); err != nil {
			b.Fatalf("%s: %v: %s", command, err, out)
		}
	}
}

// background runs functions until the benchmark ends, then stops them in reverse order.
func background(b *testing.B, runs ...func(context.Context) error) {
	b.Helper()
	for _, run := range runs {
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() { done <- run(ctx) }()
		b.Cleanup(func() {
			cancel()
			if err := <-done; err != nil {
				b.Error(err)
			}
		})
	}
}
