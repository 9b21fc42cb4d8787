package service_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/page"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// follower receives the responses of FollowService.
type follower struct {
	grpc.ServerStream
	ctx  context.Context
	sent chan *controlpb.FollowServiceResponse
}

func (f *follower) Context() context.Context { return f.ctx }

// Send succeeds whenever the channel has capacity, even after the client has disconnected.
func (f *follower) Send(r *controlpb.FollowServiceResponse) error {
	select {
	case f.sent <- r:
		return nil
	default:
	}
	select {
	case f.sent <- r:
		return nil
	case <-f.ctx.Done():
		return f.ctx.Err()
	}
}

// TestFollowService checks that a service's changes are streamed until it is removed.
func TestFollowService(t *testing.T) {
	store := storetest.New(t)
	commit := func(c *raftpb.Change) {
		t.Helper()
		if err := store.Propose(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	commit(state.PutService(&raftpb.PutService{Id: "s1", Spec: specWithCredential()}))
	commit(state.PutService(&raftpb.PutService{Id: "s2", Spec: specNamed("other")}))
	f := &follower{ctx: t.Context(), sent: make(chan *controlpb.FollowServiceResponse)}
	done := make(chan error, 1)
	go func() { done <- serve(store).FollowService(&controlpb.FollowServiceRequest{Service: "web"}, f) }()

	first := <-f.sent
	if first.GetService().GetId() != "s1" || len(first.GetTasks()) != 0 {
		t.Errorf("first %v", first)
	}
	commit(state.DeleteService("s2")) // irrelevant to web
	commit(state.CreateTask(&clusterpb.Task{Id: "t1", ServiceId: "s1", Slot: 1, Desired: lifecycle.Running, Spec: specWithCredential().GetTask()}))
	second := <-f.sent
	if len(second.GetTasks()) != 1 {
		t.Errorf("then %v", second)
	}
	commit(state.DeleteService("s1"))
	last := <-f.sent
	if last.GetService() != nil {
		t.Errorf("at last %v", last)
	}
	if err := <-done; err != nil {
		t.Errorf("ended: %v", err)
	}
	checkRedacted(t, first, second, last)
}

func TestFollowReportsDownNodes(t *testing.T) {
	store := storetest.New(t)
	commit := func(changes ...*raftpb.Change) {
		t.Helper()
		if err := store.Propose(t.Context(), changes...); err != nil {
			t.Fatal(err)
		}
	}
	observe := func(id string, to clusterpb.NodeStatus_State) *raftpb.Change {
		return state.ObserveNode(&raftpb.ObserveNode{Id: id, Status: &clusterpb.NodeStatus{State: to}})
	}
	for _, id := range []string{"used", "empty"} {
		commit(state.PutNode(&raftpb.PutNode{Id: id, Spec: &clusterpb.NodeSpec{}, Role: clusterpb.NodeRole_NODE_ROLE_WORKER}))
		commit(observe(id, clusterpb.NodeStatus_STATE_DOWN))
	}
	commit(state.PutService(&raftpb.PutService{Id: "s1", Spec: specNamed("web")}))
	commit(state.CreateTask(&clusterpb.Task{Id: "t1", ServiceId: "s1", Slot: 1, NodeId: "used", Desired: lifecycle.Running}))
	f := &follower{ctx: t.Context(), sent: make(chan *controlpb.FollowServiceResponse)}
	done := make(chan error, 1)
	go func() { done <- serve(store).FollowService(&controlpb.FollowServiceRequest{Service: "web"}, f) }()

	if got := (<-f.sent).GetDownNodes(); !slices.Equal(got, []string{"used"}) {
		t.Fatalf("the down nodes are %q, want the node with the task", got)
	}
	commit(observe("used", clusterpb.NodeStatus_STATE_READY))
	if got := (<-f.sent).GetDownNodes(); len(got) > 0 {
		t.Errorf("the down nodes are %q after the return", got)
	}
	commit(state.DeleteService("s1"))
	<-f.sent
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// fakeLowWaterMark fakes the low-water mark: the highest state index that every live node has applied.
type fakeLowWaterMark struct {
	mu    sync.Mutex
	mark  uint64
	risen chan struct{}
}

func (m *fakeLowWaterMark) lowWaterMark() (uint64, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mark, m.risen
}

func (m *fakeLowWaterMark) rise(to uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.risen)
	m.mark, m.risen = to, make(chan struct{})
}

// TestFollowServiceReportsRouted checks that the stream reports the tasks as routed only after all nodes have
// programmed the change in their kernels.
func TestFollowServiceReportsRouted(t *testing.T) {
	store := storetest.New(t)
	commit := func(c *raftpb.Change) uint64 {
		t.Helper()
		if err := store.Propose(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		return store.State().Index
	}
	created := commit(state.PutService(&raftpb.PutService{Id: "s1", Spec: web()}))
	nodes := &fakeLowWaterMark{mark: created - 1, risen: make(chan struct{})}
	api := serve(store)
	api.LowWaterMark = nodes.lowWaterMark
	f := &follower{ctx: t.Context(), sent: make(chan *controlpb.FollowServiceResponse)}
	done := make(chan error, 1)
	go func() { done <- api.FollowService(&controlpb.FollowServiceRequest{Service: "web"}, f) }()
	expect := func(desc string, tasks int, routed bool) {
		t.Helper()
		if got := <-f.sent; len(got.GetTasks()) != tasks || got.GetRouted() != routed {
			t.Errorf("%s: %d tasks, routed %t, want %d and %t", desc, len(got.GetTasks()), got.GetRouted(), tasks, routed)
		}
	}
	expect("at first", 0, false)
	nodes.rise(created)
	expect("after nodes applied the service", 0, true)
	started := commit(state.CreateTask(&clusterpb.Task{Id: "t1", ServiceId: "s1", Slot: 1, Desired: lifecycle.Running, Spec: web().GetTask()}))
	expect("with a task", 1, false)
	nodes.rise(started - 1) // the nodes have not applied the task yet
	nodes.rise(started)
	expect("after nodes applied the task", 0, true) // the task is unchanged
	commit(state.DeleteService("s1"))
	<-f.sent
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestBulkFollowManyTasks checks that all tasks are first sent in messages of limited size, and that
// later messages contain only the changes.
func TestBulkFollowManyTasks(t *testing.T) {
	needs.Bulk(t)
	const most = 65_533
	store := storetest.New(t)
	commit := func(changes ...*raftpb.Change) {
		t.Helper()
		if err := store.Propose(t.Context(), changes...); err != nil {
			t.Fatal(err)
		}
	}
	commit(state.PutService(&raftpb.PutService{Id: "s1", Spec: web()}))
	var changes []*raftpb.Change
	for i := range most {
		changes = append(changes, state.CreateTask(&clusterpb.Task{
			Id: fmt.Sprintf("t%05d", i), ServiceId: "s1", ServiceName: "web", Slot: uint32(i + 1), Desired: lifecycle.Running, Spec: web().GetTask(),
			Status: &clusterpb.TaskStatus{State: lifecycle.Pending, Err: strings.Repeat("no node fits: ", 70)},
		}))
	}
	for part := range slices.Chunk(changes, 1000) {
		commit(part...)
	}
	f := &follower{ctx: t.Context(), sent: make(chan *controlpb.FollowServiceResponse)}
	done := make(chan error, 1)
	go func() { done <- serve(store).FollowService(&controlpb.FollowServiceRequest{Service: "web"}, f) }()
	for tasks := 0; tasks < most; {
		r := <-f.sent
		tasks += len(r.GetTasks())
		if n := proto.Size(r); n > 2*page.MostBytes || r.GetMore() == (tasks == most) || r.GetMore() == (r.GetService() != nil) {
			t.Fatalf("a message of %d bytes, %d tasks so far, more: %t", n, tasks, r.GetMore())
		}
	}
	commit(state.ObserveTask("t00007", &clusterpb.TaskStatus{State: lifecycle.Failed}), state.DeleteTask("t00009"))
	if r := <-f.sent; len(r.GetTasks()) != 1 || !slices.Equal(r.GetRemoved(), []string{"t00009"}) {
		t.Errorf("after two changes: got %d tasks and removed %q, want 1 and t00009", len(r.GetTasks()), r.GetRemoved())
	}
	commit(state.DeleteService("s1"))
	if r := <-f.sent; r.GetService() != nil || r.GetMore() {
		t.Errorf("at last %v", r)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestFollowRolloutOfManySlots checks that the data sent for a rollout step is proportional to the
// size of the step, not of the service.
func TestFollowRolloutOfManySlots(t *testing.T) {
	const most = 65_533
	store := storetest.New(t)
	commit := func(c *raftpb.Change) {
		t.Helper()
		if err := store.Propose(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	long := web()
	long.Task.Containers[0].Env = []string{"LONG=" + strings.Repeat("x", 100<<10)}
	commit(state.PutService(&raftpb.PutService{Id: "s1", Spec: long}))
	created, _ := store.State().Service("s1")
	next := web()
	next.Task.Containers[0].Image = "nginx:2"
	commit(state.PutService(&raftpb.PutService{Id: "s1", Version: created.GetVersion(), Spec: next}))
	// step merges the progress of these slots into the stored progress.
	step := func(slots ...*clusterpb.SlotUpdate) {
		t.Helper()
		svc, _ := store.State().Service("s1")
		u := proto.CloneOf(svc.GetUpdate())
		u.Progress = rollout.Merge(u.GetProgress(), slots, nil)
		commit(state.SetUpdateStatus(svc, u))
	}
	var all []*clusterpb.SlotUpdate
	for i := range most {
		all = append(all, &clusterpb.SlotUpdate{Slot: uint32(i + 1), Failed: true, TaskId: fmt.Sprint("t", i), Err: "exit status 1"})
	}
	for part := range slices.Chunk(all, 10_000) {
		step(part...)
	}
	f := &follower{ctx: t.Context(), sent: make(chan *controlpb.FollowServiceResponse)}
	done := make(chan error, 1)
	go func() { done <- serve(store).FollowService(&controlpb.FollowServiceRequest{Service: "web"}, f) }()
	for slots := 0; slots < most; {
		r := <-f.sent
		slots += len(r.GetProgress())
		if n := proto.Size(r); n > page.MostBytes || r.GetMore() == (slots == most) {
			t.Fatalf("a message of %d bytes, %d slots so far, more: %t", n, slots, r.GetMore())
		}
	}
	step(&clusterpb.SlotUpdate{Slot: 7})
	r := <-f.sent
	if n := proto.Size(r); n > 4<<10 || len(r.GetProgress()) != 1 || r.GetProgress()[0].GetSlot() != 7 || r.GetService().GetUpdate() == nil {
		t.Fatalf("after a change to one slot: got %d bytes and %d slots, want at most 4 KiB and 1", n, len(r.GetProgress()))
	}
	svc, _ := store.State().Service("s1")
	if len(svc.GetHistory()) == 0 || len(svc.GetUpdate().GetProgress()) != most {
		t.Error("fields omitted from the response were also removed from the state")
	}
	commit(state.PutService(&raftpb.PutService{Id: "s1", Version: svc.GetVersion(), Spec: long})) // starts a new rollout
	if r := <-f.sent; len(r.GetDropped()) != most || len(r.GetProgress()) != 0 {
		t.Fatalf("for the next rollout: got %d slots and %d dropped, want none and all dropped", len(r.GetProgress()), len(r.GetDropped()))
	}
	commit(state.DeleteService("s1"))
	if r := <-f.sent; r.GetService() != nil {
		t.Errorf("at last %v", r)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestFollowEnds(t *testing.T) {
	store := storetest.New(t)
	f := &follower{ctx: t.Context(), sent: make(chan *controlpb.FollowServiceResponse, 1)}
	if err := serve(store).FollowService(&controlpb.FollowServiceRequest{Service: "nope"}, f); !errdefs.IsNotFound(err) {
		t.Errorf("FollowService of an unknown service: %v, want not found", err)
	}
	if err := store.Propose(t.Context(), state.PutService(&raftpb.PutService{Id: "s1", Spec: web()})); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	f.ctx = ctx
	cancel()
	if err := serve(store).FollowService(&controlpb.FollowServiceRequest{Service: "web"}, f); err != nil {
		t.Errorf("FollowService after the client disconnected: %v, want nil", err)
	}
}
