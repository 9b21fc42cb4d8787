package data

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

func withDatabase(t *testing.T, managers int, f func(t *testing.T, d *scenario.Database)) {
	t.Helper()
	cluster.Run(t, cluster.Config{Managers: managers, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		d := &scenario.Database{Cluster: c, Ctx: ctx}
		d.Muster(0, "", "node update --availability pause w2")
		d.Muster(0, "", "service create -q --name db --mount source=data,target=/data redis")
		d.Muster(0, "", "node update --availability active w2")
		d.Write(c.Nodes["w1"], "first")
		c.OnSignal(func(on *cluster.Node, task *clusterpb.Task) { d.Write(on, task.GetId()) })
		f(c.T(), d)
	})
}

// TestVolumeMoveSurvivesCrashes crashes each participant in each phase of a move.
func TestVolumeMoveSurvivesCrashes(t *testing.T) {
	for _, victim := range []string{"leader", "source", "target"} {
		t.Run(victim, func(t *testing.T) {
			t.Parallel()
			managers := 1
			if victim == "leader" {
				managers = 3
			}
			withDatabase(t, managers, func(t *testing.T, d *scenario.Database) {
				t.Helper()
				home, other := d.Nodes["w1"], d.Nodes["w2"]
				for phase := volume.Copying; phase <= volume.Cleaning; phase++ {
					dies := map[string]*cluster.Node{"leader": d.Leader(), "source": home, "target": other}[victim]
					cluster.SetDiskDelay(other, 100*time.Millisecond)
					d.Muster(0, "", "volume move -d data --to "+other.Name)
					cluster.CrashWhen(dies, func(s *state.State) bool {
						v, _ := s.Volume("data")
						return v.GetMove().GetPhase() >= phase
					})
					time.Sleep(6 * time.Second) // until it is marked down
					if victim == "target" && d.Move().GetPhase() == volume.Failed {
						d.Eventually("the service to serve without the target node", func() bool { return len(d.Serving("db")) == 1 })
					}
					d.Restart(dies)
					home, other = d.AwaitMove()
					t.Logf("died in %v: %v %s", phase, d.Move().GetPhase(), d.Move().GetErr())
					if victim == "leader" && d.Move().GetPhase() != volume.Done {
						t.Errorf("the leader's death in phase %v aborted the move: %v", phase, d.Move())
					}
				}
				for s := range d.History() {
					for _, task := range state.VolumeTasks(s)["data"] {
						if h := state.VolumeHolders(s, "data"); len(h) > 1 || len(h) == 1 && h[0].GetId() != task.GetNodeId() {
							t.Fatalf("at index %d, task %s is not on the node with the only copy of the volume", s.Index, cluster.Line(task))
						}
					}
				}
			})
		})
	}
}

// TestVolumeMoveIsAborted checks that a move is aborted on timeout or by the user, and that it has
// exclusive use of the volume while it runs.
func TestVolumeMoveIsAborted(t *testing.T) {
	withDatabase(t, 1, func(t *testing.T, d *scenario.Database) {
		t.Helper()
		cluster.SetDiskDelay(d.Nodes["w2"], 5*time.Second)
		if out := d.Muster(1, "", "volume move data --to w2 --max-downtime 3s"); !strings.Contains(out.Err, "longer than the maximum downtime of 3s") {
			t.Error(out.Err)
		}
		d.AwaitMove()
		before := scenario.IDs(d.Serving("db"))
		d.Muster(0, "", "volume move -d data --to w2")
		time.Sleep(time.Second)
		for _, line := range []string{"volume move data --to w2", "volume restore -f data"} {
			if out := d.Muster(1, "", line); !strings.Contains(out.Err, "is being moved to node w2") {
				t.Errorf("%s: %s", line, out.Err)
			}
		}
		if err := d.FetchAs(d.Nodes["m1"]); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("fetch of the volume by a third node: %v, want failed precondition", err)
		}
		d.Muster(0, "", "volume move --cancel data")
		if home, _ := d.AwaitMove(); home.Name != "w1" || !slices.Equal(scenario.IDs(d.Serving("db")), before) {
			t.Errorf("after the cancellation, tasks %q serve on %s; want %q on w1", scenario.IDs(d.Serving("db")), home.Name, before)
		}
	})
}

// TestVolumeBackupAndRestore backs up and restores through a follower. A restore that is cut short
// by a truncated archive or by its client changes nothing.
func TestVolumeBackupAndRestore(t *testing.T) {
	withDatabase(t, 3, func(t *testing.T, d *scenario.Database) {
		t.Helper()
		w1 := d.Nodes["w1"]
		d.Write(w1, strings.Repeat("several messages ", 20_000))
		d.Muster(0, "", "volume update --availability drain data")
		saved, backup := d.Content(w1), d.Muster(0, "", "volume backup data").Out
		d.Write(w1, "later")
		later := d.Content(w1)

		if out := d.Muster(1, backup[:len(backup)-1024], "volume restore -f data"); !strings.Contains(out.Err, "is truncated") {
			t.Error(out.Err)
		}
		ctx, die := context.WithCancel(d.Ctx)
		defer die()
		stream, err := controlpb.NewVolumeServiceClient(d.On(d.Leader())).RestoreVolume(ctx)
		if err == nil {
			err = errors.Join(stream.Send(&controlpb.RestoreVolumeRequest{Name: "data", Replace: true}), stream.Send(&controlpb.RestoreVolumeRequest{Data: []byte(backup)}))
		}
		if err != nil {
			t.Fatal(err)
		}
		drafts := func() bool {
			found, _ := filepath.Glob(filepath.Join(cluster.VolumeDir(w1, "data"), "../../.new-*"))
			return len(found) > 0
		}
		d.Eventually("a restore to be in progress", drafts)
		die()
		d.Eventually("the partial restore to be cleaned up", func() bool { return !drafts() })
		if d.Content(w1) != later {
			t.Fatal("an interrupted restore changed the volume")
		}

		if d.Muster(0, backup, "volume restore -f data"); d.Content(w1) != saved {
			t.Error("the restored volume differs from the backup")
		}
	})
}

// TestVolumeRestoreRejectsDataInFirstMessage checks that data in the first message is rejected, not
// dropped. An archive without its first entries would still look valid.
func TestVolumeRestoreRejectsDataInFirstMessage(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		stream, err := controlpb.NewVolumeServiceClient(c.On(c.Leader())).RestoreVolume(ctx)
		if err == nil {
			err = stream.Send(&controlpb.RestoreVolumeRequest{Name: "data", Node: "m1", Data: []byte("early")})
		}
		if err == nil {
			_, err = stream.CloseAndRecv()
		}
		if !errdefs.IsInvalidArgument(err) {
			c.T().Errorf("data in the first message: %v, want invalid argument", err)
		}
	})
}
