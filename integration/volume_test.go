package integration_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// database is the service db, whose volume data starts on w1. Each task appends a line to a file in
// the volume when it is signaled to stop. A move must not miss this last write.
type database struct {
	*cluster.Cluster
	ctx context.Context

	mu      sync.Mutex
	written string
}

func withDatabase(t *testing.T, managers int, f func(t *testing.T, d *database)) {
	t.Helper()
	cluster.Run(t, cluster.Config{Managers: managers, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		d := &database{Cluster: c, ctx: ctx}
		d.muster(0, "", "node update --availability pause w2")
		d.muster(0, "", "service create -q --name db --mount source=data,target=/data redis")
		d.muster(0, "", "node update --availability active w2")
		d.write(c.Nodes["w1"], "first")
		c.OnSignal(func(on *cluster.Node, task *clusterpb.Task) { d.write(on, task.GetId()) })
		f(c.T(), d)
	})
}

// muster runs a command on a follower, if there is one.
func (d *database) muster(status int, input, line string) cluster.Output {
	d.T().Helper()
	leader := d.Leader()
	out := append(d.Others(leader), leader)[0].MusterWith(d.ctx, input, strings.Fields(line)...)
	if out.Status != status {
		d.T().Fatalf("%s: exit status %d, want %d: %s", line, out.Status, status, out.Err)
	}
	return out
}

func (d *database) content(on *cluster.Node) string {
	content, _ := os.ReadFile(filepath.Join(cluster.VolumeDir(on, "data"), "log"))
	return string(content)
}

func (d *database) write(on *cluster.Node, line string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.written += line + "\n"
	if err := os.WriteFile(filepath.Join(cluster.VolumeDir(on, "data"), "log"), []byte(d.content(on)+line+"\n"), 0o600); err != nil {
		d.T().Error(err)
	}
}

func (d *database) move() *clusterpb.VolumeMove {
	v, _ := d.State().Volume("data")
	return v.GetMove()
}

// awaitMove waits for the move to finish. It checks that only one node has the volume, and that this node has all
// written data and runs the task. It returns that node and the other worker.
func (d *database) awaitMove() (home, other *cluster.Node) {
	d.T().Helper()
	d.Within(5*time.Minute, "the move to finish", func() bool { return !volume.Moving(d.move()) })
	home, other = d.Node(d.move().GetTarget()), d.Node(d.move().GetSource())
	if d.move().GetPhase() == volume.Failed {
		home, other = other, home
	}
	d.Eventually("one task and one copy, on "+home.Name, func() bool {
		left, _ := filepath.Glob(filepath.Join(cluster.VolumeDir(other, "data"), "../../.incoming/*"))
		serving := d.Serving("db")
		return len(serving) == 1 && serving[0].GetNodeId() == home.ID && len(left) == 0 && d.content(other) == "" &&
			lifecycle.Connected(nodeIn(d.State(), home)) && lifecycle.Connected(nodeIn(d.State(), other))
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	if got := d.content(home); got != d.written {
		d.T().Fatalf("%s has %q, want the written data %q", home.Name, got, d.written)
	}
	return home, other
}

func nodeIn(s *state.State, n *cluster.Node) *clusterpb.Node {
	found, _ := s.Node(n.ID)
	return found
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
			withDatabase(t, managers, func(t *testing.T, d *database) {
				t.Helper()
				home, other := d.Nodes["w1"], d.Nodes["w2"]
				for phase := volume.Copying; phase <= volume.Cleaning; phase++ {
					dies := map[string]*cluster.Node{"leader": d.Leader(), "source": home, "target": other}[victim]
					cluster.SetDiskDelay(other, 100*time.Millisecond)
					d.muster(0, "", "volume move -d data --to "+other.Name)
					cluster.CrashWhen(dies, func(s *state.State) bool {
						v, _ := s.Volume("data")
						return v.GetMove().GetPhase() >= phase
					})
					time.Sleep(6 * time.Second) // until it is marked down
					if victim == "target" && d.move().GetPhase() == volume.Failed {
						d.Eventually("the service to serve without the target node", func() bool { return len(d.Serving("db")) == 1 })
					}
					d.Restart(dies)
					home, other = d.awaitMove()
					t.Logf("died in %v: %v %s", phase, d.move().GetPhase(), d.move().GetErr())
					if victim == "leader" && d.move().GetPhase() != volume.Done {
						t.Errorf("the leader's death in phase %v aborted the move: %v", phase, d.move())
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
	withDatabase(t, 1, func(t *testing.T, d *database) {
		t.Helper()
		cluster.SetDiskDelay(d.Nodes["w2"], 5*time.Second)
		if out := d.muster(1, "", "volume move data --to w2 --max-downtime 3s"); !strings.Contains(out.Err, "longer than the maximum downtime of 3s") {
			t.Error(out.Err)
		}
		d.awaitMove()
		before := ids(d.Serving("db"))
		d.muster(0, "", "volume move -d data --to w2")
		time.Sleep(time.Second)
		for _, line := range []string{"volume move data --to w2", "volume restore -f data"} {
			if out := d.muster(1, "", line); !strings.Contains(out.Err, "is being moved to node w2") {
				t.Errorf("%s: %s", line, out.Err)
			}
		}
		if err := d.fetchAs(d.Nodes["m1"]); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("fetch of the volume by a third node: %v, want failed precondition", err)
		}
		d.muster(0, "", "volume move --cancel data")
		if home, _ := d.awaitMove(); home.Name != "w1" || !slices.Equal(ids(d.Serving("db")), before) {
			t.Errorf("after the cancellation, tasks %q serve on %s; want %q on w1", ids(d.Serving("db")), home.Name, before)
		}
	})
}

func (d *database) fetchAs(n *cluster.Node) error {
	own, err := n.Credentials()
	if err != nil {
		return err
	}
	conn, err := n.Connect(d.Nodes["w1"], own)
	if err != nil {
		return err
	}
	defer conn.Close()
	return callMethod(d.ctx, conn, nodepb.VolumeDataService_FetchVolume_FullMethodName,
		&nodepb.FetchVolumeRequest{Name: "data", MoveId: d.move().GetId(), Pass: nodepb.FetchVolumeRequest_PASS_BASE})
}

// TestVolumeBackupAndRestore backs up and restores through a follower. A restore that is cut short
// by a truncated archive or by its client changes nothing.
func TestVolumeBackupAndRestore(t *testing.T) {
	withDatabase(t, 3, func(t *testing.T, d *database) {
		t.Helper()
		w1 := d.Nodes["w1"]
		d.write(w1, strings.Repeat("several messages ", 20_000))
		d.muster(0, "", "volume update --availability drain data")
		saved, backup := d.content(w1), d.muster(0, "", "volume backup data").Out
		d.write(w1, "later")
		later := d.content(w1)

		if out := d.muster(1, backup[:len(backup)-1024], "volume restore -f data"); !strings.Contains(out.Err, "is truncated") {
			t.Error(out.Err)
		}
		ctx, die := context.WithCancel(d.ctx)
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
		if d.content(w1) != later {
			t.Fatal("an interrupted restore changed the volume")
		}

		if d.muster(0, backup, "volume restore -f data"); d.content(w1) != saved {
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
