package slot

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestScaleDownRemovesFailingSlotsFirst scales three slots down to two. Without a defect, slot 3 goes.
func TestScaleDownRemovesFailingSlotsFirst(t *testing.T) {
	type scene struct {
		update      *clusterpb.UpdateStatus
		first, last *clusterpb.Task
	}
	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(epoch.Add(-d)) }
	rollOut := func(s scene, state clusterpb.UpdateStatus_State) {
		s.update.State, s.first.SpecVersion = state, 2
	}
	for name, tt := range map[string]struct {
		edit func(scene)
		want string
	}{
		"no defect":          {func(scene) {}, "3"},
		"replaced":           {func(s scene) { s.first.Attempt, s.first.RunningAt = 1, ago(time.Minute) }, "1"},
		"replaced long ago":  {func(s scene) { s.first.Attempt = 1 }, "3"},
		"restarted in place": {func(s scene) { s.first.CrashedAt, s.first.RecoveredAt = ago(time.Minute), ago(time.Second) }, "1"},
		"running update":     {func(s scene) { rollOut(s, clusterpb.UpdateStatus_STATE_UPDATING) }, "3"},
		"paused update":      {func(s scene) { rollOut(s, clusterpb.UpdateStatus_STATE_PAUSED) }, "1"},
		"paused rollback": {func(s scene) {
			s.update.State, s.last.SpecVersion = clusterpb.UpdateStatus_STATE_ROLLBACK_PAUSED, 2
		}, "2"},
		"failed in the rollout": {func(s scene) {
			s.update.State, s.update.Progress = clusterpb.UpdateStatus_STATE_UPDATING, []*clusterpb.SlotUpdate{{Slot: 1, Failed: true}}
		}, "1"},
		"a slot that does not serve is worse": {func(s scene) {
			rollOut(s, clusterpb.UpdateStatus_STATE_PAUSED)
			s.last.Status.Unready = true
		}, "3"},
	} {
		slots := group(t, "1:running@a 2:running@b 3:running@c")
		for _, s := range slots {
			s.Newest().SpecVersion, s.Newest().RunningAt = 1, ago(time.Hour)
		}
		svc := &clusterpb.Service{SpecVersion: 2, Restarts: 1, UpdatedAt: ago(0), Update: &clusterpb.UpdateStatus{}}
		tt.edit(scene{svc.GetUpdate(), slots[0].Newest(), slots[2].Newest()})
		if got := numbers(scaleDown(svc, slots, 2, allButG)); got != tt.want {
			t.Errorf("%s: slot %s goes, want %s", name, got, tt.want)
		}
	}
}

// TestScaleDownReadsPortsAndSparesMembers scales three slots down to two, with and without data per slot.
func TestScaleDownReadsPortsAndSparesMembers(t *testing.T) {
	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(epoch.Add(-d)) }
	ports := func(listened []uint32, silent ...uint32) func(*clusterpb.Task) {
		return func(first *clusterpb.Task) {
			first.Status.Containers = []*clusterpb.ContainerStatus{{ListenedPorts: listened, SilentPorts: silent}}
		}
	}
	starting := func(attempt uint32, since time.Duration) func(*clusterpb.Task) {
		return func(first *clusterpb.Task) {
			first.Attempt, first.CreatedAt, first.RunningAt = attempt, ago(since), nil
			first.Status.State = clusterpb.TaskState_TASK_STATE_STARTING
		}
	}
	mounts := []*clusterpb.Mount{
		{Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data-{{.Task.Slot}}"}}}},
		{Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: "/srv/{{ .Task.Ordinal }}"}}},
	}
	for name, tt := range map[string]struct {
		edit      func(first *clusterpb.Task)
		stateless string
	}{
		"closed its port":         {ports([]uint32{80}, 80), "1"},
		"closed one of its ports": {ports([]uint32{80, 9090}, 80), "1"},
		"never listened":          {ports(nil, 80), "1"},
		"is not the leader":       {ports([]uint32{80}, 9090), "1"},
		"shares its node":         {func(first *clusterpb.Task) { first.NodeId = "b" }, "2"},
		"was replaced":            {func(first *clusterpb.Task) { first.Attempt, first.RunningAt = 1, ago(time.Minute) }, "1"},
		"restarted in place long ago": {func(first *clusterpb.Task) {
			first.Status.Containers = []*clusterpb.ContainerStatus{{Restarts: 1}}
		}, "1"},
		"is restarting in place": {func(first *clusterpb.Task) {
			first.CrashStreak, first.CrashedAt, first.Status.Unready = 1, ago(time.Second), true
		}, "1"},
		"is being replaced":  {starting(1, time.Second), "1"},
		"does not come back": {starting(1, time.Minute), "1"},
		"keeps crashing":     {starting(2, time.Second), "1"},
	} {
		slots := group(t, "1:running@a 2:running@b 3:running@c")
		for _, s := range slots {
			s.Newest().CreatedAt, s.Newest().RunningAt = ago(time.Hour), ago(time.Hour)
		}
		tt.edit(slots[0].Newest())
		goes := func(mounts ...*clusterpb.Mount) string {
			task := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Mounts: mounts}}}
			svc := &clusterpb.Service{UpdatedAt: ago(0), Spec: &clusterpb.ServiceSpec{Task: task}}
			return numbers(scaleDown(svc, slots, 2, allButG))
		}
		if got := goes(); got != tt.stateless {
			t.Errorf("slot 1 %s: slot %s goes, want %s", name, got, tt.stateless)
		}
		for _, m := range mounts {
			if got := goes(m); got != "3" {
				t.Errorf("slot 1 %s, with %v: slot %s goes, want 3", name, m, got)
			}
		}
	}
}
