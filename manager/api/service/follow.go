package service

import (
	"maps"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// FollowService streams a service, its tasks and its rollout slots until the service is removed. It sends the current
// state and then each change. It also sends a message once every node routes traffic to the tasks. Changes that arrive
// faster than they can be sent are coalesced.
func (s *Server) FollowService(r *controlpb.FollowServiceRequest, stream grpc.ServerStreamingServer[controlpb.FollowServiceResponse]) error {
	sub := s.Store.Subscribe()
	defer sub.Close()
	svc, err := lookup.Service(s.Store.State(), r.GetService())
	if err != nil {
		return err
	}
	f := &followStream{server: s, id: svc.GetId(), sub: sub, stream: stream}
	changed := taskIDs(s.Store.State(), f.id)
	for {
		st := s.Store.State()
		if _, ok := st.Service(f.id); !ok {
			return stream.Send(&controlpb.FollowServiceResponse{})
		}
		routed, err := f.sendUpdate(st, changed)
		if err != nil {
			return err
		}
		var gone bool
		if changed, gone = f.wait(routed); gone {
			return nil
		}
	}
}

// followStream is the state of one FollowService stream.
type followStream struct {
	server *Server
	id     string
	sub    *raftstore.Subscription
	stream grpc.ServerStreamingServer[controlpb.FollowServiceResponse]
	// at is the state index of the latest change that was sent.
	at uint64
	// rollout is the last rollout status sent.
	rollout *clusterpb.UpdateStatus
	// downNodes are the last down nodes sent.
	downNodes []string
	// message is the next message to send.
	message *controlpb.FollowServiceResponse
	size    page.Size
}

// taskIDs returns the IDs of the service's tasks.
func taskIDs(st *state.State, serviceID string) map[string]struct{} {
	ids := make(map[string]struct{})
	for t := range st.TasksOf(serviceID) {
		ids[t.GetId()] = struct{}{}
	}
	return ids
}

// sendUpdate sends the service, its changed tasks and its changed rollout slots, in as many messages as
// needed. It reports whether all nodes route to the tasks.
func (f *followStream) sendUpdate(st *state.State, changed map[string]struct{}) (routed bool, err error) {
	svc, _ := st.Service(f.id)
	slots, dropped := rollout.Changes(f.rollout, svc.GetUpdate())
	f.rollout = svc.GetUpdate()
	f.message, f.size = &controlpb.FollowServiceResponse{Dropped: dropped}, page.Size{}
	for _, id := range slices.Sorted(maps.Keys(changed)) {
		t, ok := st.Task(id)
		if !ok {
			f.size.Add(&clusterpb.Task{Id: id})
			f.message.Removed = append(f.message.Removed, id)
		} else {
			t = credential.Redact(t)
			f.size.Add(t)
			f.message.Tasks = append(f.message.Tasks, t)
			f.at = max(f.at, t.GetVersion())
		}
		if err := f.flushIfFull(); err != nil {
			return false, err
		}
	}
	for _, slot := range slots {
		f.size.Add(slot)
		f.message.Progress = append(f.message.Progress, slot)
		if err := f.flushIfFull(); err != nil {
			return false, err
		}
	}
	f.message.Service = withoutLargeFields(svc)
	f.message.Desired, _ = f.server.Tally(st, svc)
	f.message.Stopping = countStopping(st, svc)
	f.downNodes = downNodes(st, f.id)
	f.message.DownNodes = f.downNodes
	f.at = max(f.at, svc.GetVersion(), svc.GetUpdate().GetVersion())
	mark, _ := f.server.LowWaterMark()
	f.message.Routed = mark >= f.at
	return f.message.GetRouted(), f.stream.Send(f.message)
}

// countStopping returns the number of tasks that have not stopped yet, excluding tasks on down nodes. It returns 0
// unless the service is paused to zero replicas.
func countStopping(st *state.State, svc *clusterpb.Service) (count uint32) {
	if !svc.GetPausedToZero() {
		return 0
	}
	for t := range st.TasksOf(svc.GetId()) {
		if n, ok := st.Node(t.GetNodeId()); !lifecycle.Ended(t.GetStatus().GetState()) && (!ok || !lifecycle.Down(n)) {
			count++
		}
	}
	return count
}

// downNodes returns the sorted IDs of the down nodes that have a task of the service that should run.
func downNodes(st *state.State, serviceID string) (ids []string) {
	for n := range st.Nodes() {
		if !lifecycle.Down(n) {
			continue
		}
		for t := range st.TasksOn(n.GetId()) {
			if t.GetServiceId() == serviceID && lifecycle.Wanted(t) {
				ids = append(ids, n.GetId())
				break
			}
		}
	}
	slices.Sort(ids)
	return ids
}

// flushIfFull sends the message if it is full.
func (f *followStream) flushIfFull() error {
	if !f.size.Full() {
		return nil
	}
	f.message.More = true
	full := f.message
	f.message, f.size = &controlpb.FollowServiceResponse{}, page.Size{}
	return f.stream.Send(full)
}

// withoutLargeFields returns a service without its rollout progress and its history. The progress is sent separately,
// and FollowService clients do not need the history.
func withoutLargeFields(svc *clusterpb.Service) *clusterpb.Service {
	view := without(svc, "history")
	if svc.GetUpdate() != nil {
		view.Update = without(svc.GetUpdate(), "progress")
	}
	return credential.Redact(view)
}

// without returns a shallow copy of m without the given field.
func without[M proto.Message](m M, field protoreflect.Name) M {
	rest := m.ProtoReflect().New()
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Name() != field {
			rest.Set(f, v)
		}
		return true
	})
	return rest.Interface().(M) //nolint:forcetypeassert // New returns the type of m
}

// wait blocks until there is an update to send, and returns the changed tasks. gone reports whether
// the client has disconnected.
func (f *followStream) wait(routed bool) (changed map[string]struct{}, gone bool) {
	for {
		mark, risen := f.server.LowWaterMark()
		switch {
		case routed:
			risen = nil
		case mark >= f.at:
			return nil, false
		}
		select {
		case <-f.stream.Context().Done():
			return nil, true
		case <-f.sub.C:
			if changed, relevant := f.filterChanges(f.server.Store.State(), f.sub.Take()); relevant {
				return changed, false
			}
		case <-risen:
		}
	}
}

// filterChanges returns the service's tasks among refs. relevant reports whether refs include the
// service, one of its tasks, or a node that affects the service. Nodes affect two kinds of service. A
// global service runs on every node, and a service that is paused to zero waits for the nodes to stop
// its tasks. Any other service is affected only if the node of a task goes down or returns.
func (f *followStream) filterChanges(st *state.State, refs map[state.Ref]struct{}) (tasks map[string]struct{}, relevant bool) {
	svc, _ := st.Service(f.id)
	tasks = make(map[string]struct{})
	hasNode := false
	for ref := range refs {
		hasNode = hasNode || ref.Kind == state.KindNode
		if ref.Owner == f.id {
			tasks[ref.ID] = struct{}{}
		}
		relevant = relevant || ref.ID == f.id || ref.Owner == f.id
	}
	if hasNode && !relevant {
		relevant = spec.IsGlobal(svc.GetSpec()) || svc.GetPausedToZero() || !slices.Equal(f.downNodes, downNodes(st, f.id))
	}
	return tasks, relevant
}
