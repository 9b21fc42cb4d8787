package volumes

import (
	"strings"
	"testing"
	"time"

	durationpb "google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// volumeReport returns a node's volume report: the named volumes and the transfers of move "m".
func volumeReport(node, names string, transfers map[string]*clusterpb.VolumeTransfer) *raftpb.Change {
	list := new(raftpb.NodeVolumes)
	for name := range strings.FieldsSeq(names) {
		list.Volumes = append(list.Volumes, &clusterpb.NodeVolume{Spec: &clusterpb.VolumeSpec{Name: name}})
	}
	for name, t := range transfers {
		list.Volumes = append(list.Volumes, &clusterpb.NodeVolume{Spec: &clusterpb.VolumeSpec{Name: name}, Transfer: t})
	}
	return state.ObserveNode(&raftpb.ObserveNode{Id: node, Volumes: list})
}

// TestPhases checks the phase transitions of a move of volumes x and y from node a to node b.
func TestPhases(t *testing.T) {
	type (
		phase = clusterpb.VolumeMove_Phase
		event = func(*controltest.World)
	)
	apply := func(c *raftpb.Change) event { return func(w *controltest.World) { w.Apply(c) } }
	down := func(node string) event {
		return func(w *controltest.World) { w.SetNode(node, clusterpb.NodeStatus_STATE_DOWN) }
	}
	finished := func(moveID, names string, x, y phase) event {
		return apply(volumeReport("b", names, map[string]*clusterpb.VolumeTransfer{"x": {MoveId: moveID, Finished: x}, "y": {MoveId: moveID, Finished: y}}))
	}
	full := apply(volumeReport("b", "", map[string]*clusterpb.VolumeTransfer{"y": {MoveId: "m", Err: "no space"}}))
	late := func(w *controltest.World) { w.Now = w.Now.Add(time.Hour) }
	for name, tt := range map[string]struct {
		from  phase
		event event
		want  phase
	}{
		"copied, and no task to stop":      {volume.Copying, finished("m", "", volume.Copying, volume.Copying), volume.Syncing},
		"one of two copied":                {volume.Copying, finished("m", "", volume.Copying, 0), volume.Copying},
		"a report of an earlier move":      {volume.Copying, finished("old", "", volume.Syncing, volume.Syncing), volume.Copying},
		"copying has no time limit":        {volume.Copying, late, volume.Copying},
		"the source is removed":            {volume.Copying, apply(state.DeleteNode("a", nil)), volume.Failed},
		"the source is down":               {volume.Syncing, down("a"), volume.Failed},
		"the target is down":               {volume.Syncing, down("b"), volume.Failed},
		"the target is full":               {volume.Syncing, full, volume.Failed},
		"syncing times out":                {volume.Syncing, late, volume.Failed},
		"synced":                           {volume.Syncing, finished("m", "", volume.Syncing, volume.Syncing), volume.Switching},
		"switching ignores the time limit": {volume.Switching, late, volume.Switching},
		"switching ignores a target error": {volume.Switching, full, volume.Switching},
		"switching ignores a down target":  {volume.Switching, down("b"), volume.Switching},
		"the target is removed":            {volume.Switching, apply(state.DeleteNode("b", nil)), volume.Failed},
		"installed, not yet on disk":       {volume.Switching, finished("m", "x y", volume.Switching, 0), volume.Switching},
		"installed, not yet listed":        {volume.Switching, finished("m", "x", volume.Switching, volume.Switching), volume.Switching},
		"installed":                        {volume.Switching, finished("m", "x y", volume.Switching, volume.Switching), volume.Cleaning},
		"cleaning waits for a down source": {volume.Cleaning, down("a"), volume.Cleaning},
		"the old copy is removed":          {volume.Cleaning, apply(volumeReport("a", "", nil)), volume.Done},
		"cleaning skips a removed source":  {volume.Cleaning, apply(state.DeleteNode("a", nil)), volume.Done},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			w.AddNode("a")
			w.AddNode("b")
			w.Apply(volumeReport("a", "x y", nil), state.StartVolumeMove([]string{"x", "y"}, &clusterpb.VolumeMove{Id: "m", Source: "a", Target: "b", MaxDowntime: durationpb.New(time.Minute)}))
			for p := volume.Copying; p < tt.from; p++ {
				w.Apply(state.AdvanceVolumeMove(&clusterpb.VolumeMove{Id: "m", Phase: p}, p+1, ""))
			}
			tt.event(w)
			w.Settle(Controller())
			for v := range w.State.Volumes() {
				if v.GetMove().GetPhase() != tt.want {
					t.Errorf("volume %s: %v, want %v", v.GetId(), v.GetMove(), tt.want)
				}
			}
		})
	}
}
