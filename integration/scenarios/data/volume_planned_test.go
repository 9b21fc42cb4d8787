package data

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/executor/executortest"
)

// writeAtStop makes each task write its ID when it receives its stop signal. It returns the ID of the serving task.
func (o standbyOperator) writeAtStop() string {
	o.OnSignal(func(on *cluster.Node, task *clusterpb.Task) { o.put(on.Name, task.GetId()) })
	return o.Serving("db")[0].GetId()
}

func TestRebootsInTurnLoseNoWrite(t *testing.T) {
	for _, standby := range []string{"w2", "auto"} {
		t.Run(standby, func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				o.arm("--standby " + standby)
				from, to := "w1", "w2"
				for range 3 {
					last := o.writeAtStop()
					cluster.SetDiskDelay(o.Nodes[to], 2*time.Second)
					o.must(o.Nodes[from].ShutDown(time.Minute))
					cluster.SetDiskDelay(o.Nodes[to], 0)
					o.awaitRunningOn("db", to)
					o.expectContent(to, last)
					o.Restart(o.Nodes[from])
					o.awaitProtection()
					o.expectContent(from, "")
					from, to = to, from
				}
				o.expect("volume snapshot ls -q data", 0, "^$")
				o.expectFindings("!failover", "!failed-over", "!standby")
			})
		})
	}
}

func TestDrainMovesTheVolumeAndKeepsItsSnapshots(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.arm("")
		snapshots := func() string { return o.expect("volume snapshot ls -q data", 0, `^\w+\n$`) }
		o.do("volume snapshot create --name before data")
		before := snapshots()
		for _, step := range [][2]string{{"w1", "w2"}, {"w2", "w1"}} {
			from, to := step[0], step[1]
			last := o.writeAtStop()
			cluster.SetDiskDelay(o.Nodes[to], time.Second)
			o.do("node update --availability drain --wait " + from)
			o.PowerOff(o.Nodes[from])
			cluster.SetDiskDelay(o.Nodes[to], 0)
			o.awaitRunningOn("db", to)
			o.expectContent(to, last)
			o.Restart(o.Nodes[from])
			o.do("node update --availability active " + from)
			o.awaitProtection()
			if got := snapshots(); got != before {
				o.T().Errorf("the snapshots are %q, want %q", got, before)
			}
		}
	})
}

func TestSnapshotFromBeforeADrainCanBeRestored(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		const restore = "volume snapshot restore --force data before"
		o.arm("")
		o.do("volume snapshot create --name before data wal")
		o.put("w1", "damaged")
		o.do("node update --availability drain --wait w1")
		o.awaitRunningOn("db", "w2")
		time.Sleep(time.Minute)
		steps := []string{"node update --availability active w1", "volume choose --node w1 data wal", restore}
		o.expect(restore, 1, steps[0]+".*"+steps[1])
		o.do(steps...)
		o.awaitRunningOn("db", "w1")
		o.expectContent("w1", "first")
	})
}

func TestRestoreRefreshesTheStandby(t *testing.T) {
	for name, replicas := range map[string]string{"in use": "db=1", "idle": "db=0"} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				o.do("volume snapshot create --name before data wal")
				o.put("w1", "damaged")
				o.awaitRound()
				o.do("volume update --standby-interval 1h data", "service scale "+replicas)
				time.Sleep(15 * time.Second)
				o.do("volume snapshot restore --force data before")
				time.Sleep(5 * time.Second)
				o.do("service scale db=1", "volume failover --yes data")
				o.awaitRunningOn("db", "w2")
				o.expectContent("w2", "first")
			})
		})
	}
}

func TestRestoreWaitsForTheTasks(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.do("volume snapshot create --name before data wal")
		o.Script("redis", executortest.Behaviour{StartDelay: 10 * time.Second})
		for _, line := range []string{"volume snapshot restore --force data before", "backup restore --yes data before"} {
			o.do(line)
			if len(o.Serving("db")) != 1 {
				o.T().Errorf("%q returned before the task ran", line)
			}
		}
		o.Script("redis", executortest.Behaviour{StartDelay: 90 * time.Second})
		o.expect("volume snapshot restore --force data before", 0, "not all of its tasks run yet")
	})
}

func TestPlannedFailoverSurvivesTheLossOfEitherNode(t *testing.T) {
	for _, victim := range []string{"w1", "w2"} {
		t.Run(victim, func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				o.arm("")
				o.setLease("5m")
				last := o.writeAtStop()
				cluster.SetDiskDelay(o.Nodes["w1"], 2*time.Second)
				o.do("node update --availability drain w1")
				o.awaitFailoverPhase(volume.Syncing)
				o.PowerOff(o.Nodes[victim])
				o.awaitFailoverPhase(volume.Failed)
				if victim == "w1" {
					o.Restart(o.Nodes["w1"])
				}
				o.awaitRunningOn("db", "w1")
				o.expectContent("w1", last)
			})
		})
	}
}

func TestCanceledMoveUndoesItsDrain(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.arm("")
		cluster.SetDiskDelay(o.Nodes["w1"], 2*time.Second)
		o.do("node update --availability drain w1")
		o.awaitFailoverPhase(volume.Syncing)
		o.do("volume move --cancel data")
		o.awaitRunningOn("db", "w1")
	})
}

func TestDrainNeedsTheSettingToMoveAVolume(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.do("node update --availability drain w1")
		o.expectServing(o.Nodes["w1"], time.Minute)
	})
}
