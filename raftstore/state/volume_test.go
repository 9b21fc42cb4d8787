package state_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// withVolume is a task spec that mounts a volume.
func withVolume(name string) *clusterpb.TaskSpec {
	return &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "x", Mounts: []*clusterpb.Mount{{
		Target: "/data", Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name}}},
	}}}}}
}

// reportsVolumes returns a node's report of its volumes.
func reportsVolumes(node string, names ...string) *raftpb.Change {
	o := &raftpb.ObserveNode{Id: node, Volumes: &raftpb.NodeVolumes{}}
	for _, name := range names {
		o.Volumes.Volumes = append(o.Volumes.Volumes, &clusterpb.NodeVolume{Spec: &clusterpb.VolumeSpec{Name: name}})
	}
	return state.ObserveNode(o)
}

// rejection returns the error with which s rejects c.
func rejection(s *state.State, c *raftpb.Change) error {
	_, err := storetest.TryAt(s, s.Time, c)
	return err
}

func volumeRecords(s *state.State) (list []string) {
	for v := range s.Volumes() {
		name := v.GetSpec().GetName()
		if v.GetRemoved() {
			name += " goes"
		}
		list = append(list, name)
	}
	return list
}

// TestVolumes checks that a removed volume is deleted once no node has it, and cannot be used in
// the meantime.
func TestVolumes(t *testing.T) {
	db := service("s1", "db")
	db.GetPutService().GetSpec().Task = withVolume("data")
	slot := &clusterpb.Task{Id: "t1", ServiceId: "s2", ServiceName: "web", Slot: 2, Desired: lifecycle.Running, Spec: withVolume("{{.Service.Name}}-{{.Task.Slot}}")}
	s := storetest.State(t, node("n1"), node("n2"), reportsVolumes("n1", "data", "old"), reportsVolumes("n2", "old", "web-2"), db, state.CreateTask(slot),
		state.CreateVolume(&clusterpb.VolumeSpec{Name: "nfs"}, nil))
	for name, want := range map[string]string{
		"data": "volume data is in use by service db", "web-2": "volume web-2 is in use by service web", "nope": `no volume "nope"`,
	} {
		if err := rejection(s, state.RemoveVolume(name)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("remove %s: %v, want %s", name, err, want)
		}
	}
	if err := rejection(s, state.CreateVolume(&clusterpb.VolumeSpec{Name: "old"}, nil)); !errdefs.IsAlreadyExists(err) {
		t.Errorf("a second volume old: %v", err)
	}
	s = storetest.Apply(t, s, state.RemoveVolume("old"), state.RemoveVolume("nfs"))
	if got := volumeRecords(s); !slices.Equal(got, []string{"old goes"}) {
		t.Errorf("after the removal: %q", got)
	}
	if err := rejection(s, state.CreateVolume(&clusterpb.VolumeSpec{Name: "old"}, nil)); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("a volume that is being removed: %v", err)
	}
	next := &clusterpb.Task{Id: "t2", ServiceId: "s3", Slot: 1, Desired: lifecycle.Running, Spec: withVolume("old")}
	s = storetest.Apply(t, s, state.CreateTask(next), state.AssignTask("t2", "n1", nil))
	if got, _ := s.Task("t2"); got.GetNodeId() != "" {
		t.Error("a task was assigned to a node that is removing its volume")
	}
	s = storetest.Apply(t, s, reportsVolumes("n1", "data"))
	if got := volumeRecords(s); !slices.Equal(got, []string{"old goes"}) {
		t.Errorf("volume records while a node still has the volume: %q", got)
	}
	s = storetest.Apply(t, s, state.DeleteNode("n2", nil), state.AssignTask("t2", "n1", nil))
	if got, _ := s.Task("t2"); len(volumeRecords(s)) != 0 || got.GetNodeId() != "n1" {
		t.Errorf("volume records after the last copy is gone: %q, task on %q", volumeRecords(s), got.GetNodeId())
	}
}

func TestVolumeGolden(t *testing.T) {
	s := restoreGolden(t, "volume", commands([][]*raftpb.Change{
		{node("n1"), reportsVolumes("n1", "data")},
		{state.CreateVolume(&clusterpb.VolumeSpec{Name: "nfs", Options: map[string]string{"type": "nfs", "device": "nas:/x"}}, nil)},
		{state.RemoveVolume("data")},
	}))
	if got := volumeRecords(s); !slices.Equal(got, []string{"data goes", "nfs"}) {
		t.Errorf("restored %q", got)
	}
}

// TestMoveBlocksStaleAssignments has a scheduler compute assignments from stale state. A volume move must block those
// assignments.
func TestMoveBlocksStaleAssignments(t *testing.T) {
	s := storetest.State(t, node("n1"), node("n2"), reportsVolumes("n1", "data"),
		state.CreateTask(&clusterpb.Task{Id: "t", ServiceId: "s", Slot: 1, Desired: lifecycle.Running, Spec: withVolume("data")}),
		state.StartVolumeMove([]string{"data"}, &clusterpb.VolumeMove{Id: "m", Source: "n1", Target: "n2"}))
	for _, want := range []string{"n1", "", "", "", "n2"} {
		v, _ := s.Volume("data")
		got := ""
		for _, n := range []string{"n1", "n2"} {
			assigned, _ := storetest.Apply(t, s, state.AssignTask("t", n, nil)).Task("t")
			got += assigned.GetNodeId()
		}
		if got != want {
			t.Errorf("%v: the task can go to %q, want %q", v.GetMove().GetPhase(), got, want)
		}
		next := state.AdvanceVolumeMove(v.GetMove(), v.GetMove().GetPhase()+1, "")
		if s = storetest.Apply(t, s, next); !errdefs.IsConflict(rejection(s, next)) {
			t.Errorf("the transition out of phase %v was accepted twice, want a conflict", v.GetMove().GetPhase())
		}
	}
}

func TestVolumeMoveGolden(t *testing.T) {
	m := &clusterpb.VolumeMove{Id: "m", Source: "n1", Target: "n2", Phase: volume.Copying}
	s := restoreGolden(t, "volume-move", commands([][]*raftpb.Change{
		{node("n1"), node("n2"), reportsVolumes("n1", "data")},
		{state.UpdateVolume(&raftpb.UpdateVolume{Name: "data", Availability: volume.Pause})},
		{state.StartVolumeMove([]string{"data"}, m)},
		{state.AdvanceVolumeMove(m, volume.Stopping, "")},
	}))
	if v, _ := s.Volume("data"); volume.Availability(v) != volume.Pause || v.GetMove().GetStoppedAt() == nil {
		t.Errorf("restored %v", v)
	}
}
