package converge

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/rollout"
)

// Assembler assembles complete views of all tasks and slots from a stream's incremental messages.
type Assembler struct {
	tasks map[string]*clusterpb.Task
	slots []*clusterpb.SlotUpdate
}

// Add adds a message. It returns nil if more messages belong to the same view.
func (a *Assembler) Add(r *controlpb.FollowServiceResponse) *controlpb.FollowServiceResponse {
	if a.tasks == nil {
		a.tasks = make(map[string]*clusterpb.Task)
	}
	a.slots = rollout.Merge(a.slots, r.GetProgress(), r.GetDropped())
	for _, t := range r.GetTasks() {
		a.tasks[t.GetId()] = t
	}
	for _, id := range r.GetRemoved() {
		delete(a.tasks, id)
	}
	if r.GetMore() {
		return nil
	}
	view := &controlpb.FollowServiceResponse{
		Service: r.GetService(), Routed: r.GetRouted(), Desired: r.GetDesired(), Stopping: r.GetStopping(), DownNodes: r.GetDownNodes(),
	}
	for _, id := range slices.Sorted(maps.Keys(a.tasks)) {
		view.Tasks = append(view.Tasks, a.tasks[id])
	}
	if len(a.slots) > 0 && view.GetService().GetUpdate() != nil {
		view.Service = proto.CloneOf(view.GetService())
		view.Service.Update.Progress = a.slots
	}
	return view
}

// Snapshot returns a service with all of its tasks as they are now, for a [Tracker].
func Snapshot(ctx context.Context, services controlpb.ServiceServiceClient, service string) (*controlpb.FollowServiceResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := services.FollowService(ctx, &controlpb.FollowServiceRequest{Service: service})
	if err != nil {
		return nil, err
	}
	var a Assembler
	for {
		r, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if view := a.Add(r); view != nil {
			return view, nil
		}
	}
}
