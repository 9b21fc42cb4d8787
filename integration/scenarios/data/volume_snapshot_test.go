package data

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// TestSnapshotRestoreUnderATask also checks that the task's last write does not reach the restored volume.
func TestSnapshotRestoreUnderATask(t *testing.T) {
	withDatabase(t, 3, func(t *testing.T, d *scenario.Database) {
		t.Helper()
		w1 := d.Nodes["w1"]
		d.Muster(0, "", "volume snapshot create --name s data")
		d.Write(w1, "second")
		if !strings.Contains(d.Muster(0, "", "volume backup --snapshot data").Out, "second") ||
			!strings.Contains(d.Muster(0, "", "volume backup --from-snapshot s data").Out, "first\n\x00") {
			t.Error("an archive has the wrong content")
		}
		for _, victim := range []*cluster.Node{nil, d.Leader()} {
			d.Write(w1, "mistake")
			old := d.Serving("db")[0].GetId()
			if victim == nil {
				d.Muster(0, "y\n", "volume snapshot restore data s")
			} else {
				cluster.SetDiskDelay(w1, 2*time.Second)
				interrupted, cancel := context.WithTimeout(d.Ctx, time.Second)
				victim.MusterWith(interrupted, "", "volume", "snapshot", "restore", "-f", "data", "s")
				cancel()
				cluster.CrashWhen(victim, func(s *state.State) bool {
					v, _ := s.Volume("data")
					return v.GetRestore().GetPhase() >= volume.RestoreStopping
				})
			}
			d.Eventually("a new task on the snapshot's data", func() bool {
				serving := d.Serving("db")
				return len(serving) == 1 && serving[0].GetId() != old && serving[0].GetNodeId() == w1.ID && d.Content(w1) == "first\n"
			})
		}
	})
}

func TestSnapshotScopes(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		const label = " --label com.docker.stack.namespace="
		scenario.RunOnM1(ctx, c, "volume create"+label+"mine mine_db", "volume create"+label+"theirs theirs_db", "volume create"+label+"theirs theirs_empty",
			"service create -q --name both --mount source=mine_db,target=/a --mount source=theirs_db,target=/b nginx",
			"volume snapshot create --name s mine_db")
		alice := scenario.DialAs(c, c.Leader(), scenario.CertificateOf(c.T(), scenario.AddUser(ctx, c, "alice", "deployer,stack=mine")))
		defer alice.Close()
		alice.Expect(ctx, "ListVolumeSnapshots", scenario.Succeeds, "mine_db", "!theirs")
		alice.Expect(ctx, `CreateVolumeSnapshot volumes:"mine_db"`, "--only", "!theirs")
		alice.Expect(ctx, `CreateVolumeSnapshot volumes:"mine_db" only:true`, scenario.Succeeds, "!theirs")
		alice.Expect(ctx, `RestoreVolumeSnapshot volumes:"mine_db" snapshot:"s" targets:"mine_copy"`, scenario.Succeeds)
		alice.Expect(ctx, `GetVolume name:"mine_copy"`, scenario.Succeeds)
		alice.Expect(ctx, `RestoreVolumeSnapshot volumes:"mine_db" snapshot:"s" targets:"theirs_new"`, `^permission denied: volume "theirs_new" needs .* a scope that covers it`)
		for _, line := range []string{
			`ListVolumeSnapshots name:"theirs_db"`, `CreateVolumeSnapshot volumes:"theirs_db" only:true`, `BackupVolume name:"theirs_db" from_snapshot:"s"`,
			`RemoveVolumeSnapshot volumes:"mine_db" volumes:"theirs_db" snapshot:"s"`, `RestoreVolumeSnapshot volumes:"mine_db" volumes:"theirs_db" snapshot:"s"`,
			`RestoreVolumeSnapshot volumes:"theirs_db" snapshot:"s" targets:"mine_2"`, `RestoreVolumeSnapshot volumes:"mine_db" snapshot:"s" targets:"theirs_empty"`,
		} {
			alice.Expect(ctx, line, scenario.OutOfScope)
		}
	})
}
