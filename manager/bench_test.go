package manager

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/dispatcher"
	"github.com/muster/muster/dispatcher/agent"
	"github.com/muster/muster/dispatcher/dispatchertest"
	"github.com/muster/muster/internal/volume/lease/grant"
	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// BenchmarkJobs runs 1,000 jobs of 10 completions each on 100 hollow nodes, from their
// creation until all runs are recorded as completed. Raft (one voter, its log in
// memory), the controllers, the dispatcher and the nodes' gRPC sessions are real.
func BenchmarkJobs(b *testing.B) {
	const jobs, completions, nodes = 1000, 10, 100
	for range b.N {
		b.StopTimer()
		store, stop := hollowCluster(b, nodes)
		b.StartTimer()
		for i := range jobs {
			name := fmt.Sprint("job", i)
			mustPropose(b, store, state.PutService(&raftpb.PutService{Id: name, Spec: &clusterpb.ServiceSpec{
				Name: name, Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "work"}}},
				Mode: &clusterpb.ServiceSpec_ReplicatedJob{ReplicatedJob: &clusterpb.ReplicatedJobMode{Completions: completions}},
			}}))
		}
		for i := range jobs {
			awaitState(b, store, func(s *state.State) bool {
				svc, _ := s.Service(fmt.Sprint("job", i))
				return job.Current(svc.GetJob()).GetState() == job.Completed
			})
		}
		b.StopTimer()
		stop()
	}
	b.ReportMetric(float64(b.N*jobs*completions)/b.Elapsed().Seconds(), "tasks/s")
}

// hollowCluster starts a leader and returns when the given number of hollow nodes are ready.
func hollowCluster(b *testing.B, nodes int) (store *raftstore.Store, stop func()) {
	b.Helper()
	store = storetest.New(b)
	mustPropose(b, store, state.CreateCluster(&raftpb.CreateCluster{Id: "c", GossipKeys: [][]byte{[]byte("a"), []byte("b")}}), storetest.Ingress("10.0.0.0/16"))
	log, network := slog.New(slog.DiscardHandler), dispatchertest.NewNetwork()
	d := dispatcher.New(dispatcher.Config{Store: store, Leader: (&director{election: store}).remoteLeaderAddr, Log: log})
	ctx, cancel := context.WithCancel(b.Context())
	var g errgroup.Group
	g.Go(func() error {
		return control.Run(ctx, store, log, controllers(store.State(), grant.NewLedger(), nil)...)
	})
	g.Go(func() error { return d.Lead(ctx) })
	g.Go(func() error {
		return network.Serve(ctx, "m1", func(s *grpc.Server) { dispatchpb.RegisterDispatcherServiceServer(s, d) })
	})
	for i := range nodes {
		name := fmt.Sprint("n", i)
		mustPropose(b, store, state.PutNode(&raftpb.PutNode{Id: name, Role: clusterpb.NodeRole_NODE_ROLE_WORKER, Spec: new(clusterpb.NodeSpec)}))
		node := &hollowNode{Worker: dispatchertest.NewWorker(name)}
		g.Go(func() error {
			return agent.Run(ctx, agent.Config{Managers: func() []string { return []string{"m1"} }, Dial: network.Dialer(name), Handler: node, Log: log})
		})
		awaitState(b, store, func(s *state.State) bool {
			n, _ := s.Node(name)
			return n.GetStatus().GetState() == clusterpb.NodeStatus_STATE_READY
		})
	}
	return store, func() {
		cancel()
		if err := g.Wait(); err != nil {
			b.Error(err)
		}
	}
}

// hollowNode runs nothing: it reports each task as running and, once that status is recorded, as complete.
type hollowNode struct {
	*dispatchertest.Worker

	// reports has one entry per report, which lists the tasks that the report marked as running. The index is the
	// report's sequence number minus one.
	reports  [][]string
	recorded uint64
}

func (n *hollowNode) Assignments(a *dispatchpb.Assignments) error {
	var tasks []string
	for _, t := range a.GetTasks() {
		if lifecycle.Wanted(t.GetTask()) {
			tasks = append(tasks, t.GetTask().GetId())
		}
	}
	n.report(tasks, lifecycle.Running)
	// Pass only the index, because the embedded worker would keep the rest of the message in memory forever.
	return n.Worker.Assignments(&dispatchpb.Assignments{Index: a.GetIndex()})
}

func (n *hollowNode) Recorded(sequence uint64) {
	for ; n.recorded < sequence; n.recorded++ {
		n.report(n.reports[n.recorded], lifecycle.Complete)
	}
}

func (n *hollowNode) report(tasks []string, to clusterpb.TaskState) {
	if len(tasks) == 0 {
		return
	}
	batch := &dispatchpb.ReportStatuses{Sequence: uint64(len(n.reports) + 1)}
	for _, task := range tasks {
		batch.Reports = append(batch.Reports, &dispatchpb.TaskReport{TaskId: task, Status: &clusterpb.TaskStatus{State: to}})
	}
	if to != lifecycle.Running {
		tasks = nil
	}
	n.reports = append(n.reports, tasks)
	n.Say(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Statuses{Statuses: batch}})
}

func mustPropose(b *testing.B, store *raftstore.Store, changes ...*raftpb.Change) {
	b.Helper()
	if err := store.Propose(b.Context(), changes...); err != nil {
		b.Fatal(err)
	}
}

// awaitState waits until wanted returns true for the state.
func awaitState(b *testing.B, store *raftstore.Store, wanted func(*state.State) bool) {
	b.Helper()
	sub := store.Subscribe()
	defer sub.Close()
	for !wanted(store.State()) {
		select {
		case <-sub.C:
			sub.Take()
		case <-time.After(time.Minute):
			b.Fatal("nothing has changed for a minute")
		}
	}
}
