package converge

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// TestAssemblerBuildsCompleteViews checks that a view contains all tasks, although the stream sends only
// changes and splits large task lists across messages.
func TestAssemblerBuildsCompleteViews(t *testing.T) {
	task := func(id string, version uint64) *clusterpb.Task { return &clusterpb.Task{Id: id, Version: version} }
	web := &clusterpb.Service{Id: "web"}
	slot := func(n uint32, failed bool) *clusterpb.SlotUpdate {
		return &clusterpb.SlotUpdate{Slot: n, Failed: failed}
	}
	rolling := func(slots ...*clusterpb.SlotUpdate) *clusterpb.Service {
		return &clusterpb.Service{Id: "web", Update: &clusterpb.UpdateStatus{Slots: 3, Progress: slots}}
	}
	steps := []struct {
		desc   string
		update *controlpb.FollowServiceResponse
		view   *controlpb.FollowServiceResponse
	}{
		{"first part of a view", &controlpb.FollowServiceResponse{Tasks: []*clusterpb.Task{task("b", 1)}, More: true}, nil},
		{
			"last part of the view", &controlpb.FollowServiceResponse{Service: web, Tasks: []*clusterpb.Task{task("a", 1), task("c", 1)}},
			&controlpb.FollowServiceResponse{Service: web, Tasks: []*clusterpb.Task{task("a", 1), task("b", 1), task("c", 1)}},
		},
		{
			"one task changed, one removed", &controlpb.FollowServiceResponse{Service: web, Tasks: []*clusterpb.Task{task("b", 2)}, Removed: []string{"c", "never seen"}},
			&controlpb.FollowServiceResponse{Service: web, Tasks: []*clusterpb.Task{task("a", 1), task("b", 2)}},
		},
		{
			"routed flag and desired count", &controlpb.FollowServiceResponse{Service: web, Routed: true, Desired: 3},
			&controlpb.FollowServiceResponse{Service: web, Tasks: []*clusterpb.Task{task("a", 1), task("b", 2)}, Routed: true, Desired: 3},
		},
		{"first part of a rollout", &controlpb.FollowServiceResponse{Progress: []*clusterpb.SlotUpdate{slot(2, false)}, More: true, Removed: []string{"a"}}, nil},
		{
			"last part of the rollout", &controlpb.FollowServiceResponse{Service: rolling(), Progress: []*clusterpb.SlotUpdate{slot(1, false), slot(3, false)}},
			&controlpb.FollowServiceResponse{Service: rolling(slot(1, false), slot(2, false), slot(3, false)), Tasks: []*clusterpb.Task{task("b", 2)}},
		},
		{
			"one slot advances, one is dropped", &controlpb.FollowServiceResponse{Service: rolling(), Progress: []*clusterpb.SlotUpdate{slot(3, true)}, Dropped: []uint32{1}},
			&controlpb.FollowServiceResponse{Service: rolling(slot(2, false), slot(3, true)), Tasks: []*clusterpb.Task{task("b", 2)}},
		},
		{
			"the service is gone", &controlpb.FollowServiceResponse{Removed: []string{"a", "b"}},
			&controlpb.FollowServiceResponse{},
		},
	}
	var w Assembler
	for _, s := range steps {
		if diff := cmp.Diff(s.view, w.Add(s.update), protocmp.Transform()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", s.desc, diff)
		}
	}
}
