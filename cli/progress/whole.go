package progress

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/rollout"
)

// whole assembles complete views of all tasks and slots from a stream's incremental messages.
type whole struct {
	tasks map[string]*clusterpb.Task
	slots []*clusterpb.SlotUpdate
}

// take adds a message. It returns nil if more messages belong to the same view.
func (w *whole) take(r *controlpb.FollowServiceResponse) *controlpb.FollowServiceResponse {
	if w.tasks == nil {
		w.tasks = make(map[string]*clusterpb.Task)
	}
	w.slots = rollout.Merge(w.slots, r.GetProgress(), r.GetDropped())
	for _, t := range r.GetTasks() {
		w.tasks[t.GetId()] = t
	}
	for _, id := range r.GetRemoved() {
		delete(w.tasks, id)
	}
	if r.GetMore() {
		return nil
	}
	view := &controlpb.FollowServiceResponse{Service: r.GetService(), Routed: r.GetRouted(), Desired: r.GetDesired(), Stopping: r.GetStopping()}
	for _, id := range slices.Sorted(maps.Keys(w.tasks)) {
		view.Tasks = append(view.Tasks, w.tasks[id])
	}
	if len(w.slots) > 0 && view.GetService().GetUpdate() != nil {
		view.Service = proto.CloneOf(view.GetService())
		view.Service.Update.Progress = w.slots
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
	var w whole
	for {
		r, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if view := w.take(r); view != nil {
			return view, nil
		}
	}
}
