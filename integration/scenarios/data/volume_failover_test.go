package data

import (
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// TestFailoverAndBack fails over before the source is marked down, and back while both nodes are up.
func TestFailoverAndBack(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.put("w1", "given up")
		o.Isolate(o.Nodes["w1"])
		o.expect("volume failover data", 1, `(?s)The standby of data, wal on node w2 is \ds old.*not confirmed`)
		o.RunWithInput("m1", "y\n", "volume failover -d wal", 0, "--standby NODE wal")
		o.Within(5*time.Second, "the task on w2", func() bool {
			serving := o.Serving("db")
			return len(serving) == 1 && serving[0].GetNodeId() == o.Nodes["w2"].ID
		})
		o.expectContent("w2", "first")

		o.Heal(o.Nodes["w1"])
		o.Eventually("the old writer to stop", func() bool { return len(o.Nodes["w1"].Runtime.Running()) == 0 })
		o.Eventually("w1 to be ready", func() bool { return lifecycle.Well(scenario.NodeIn(o.State(), o.Nodes["w1"])) })
		o.expect("volume ls", 0, `w1 \(superseded\)`)
		o.expect("volume backup --node w1 data", 0, "given up")
		o.expect("events --since 1h --until 0s --filter volume=data", 0, "(?s)standby: ready.*failover: done.*copy: superseded")
		o.expect("timeline db", 0, "(?s)node w1 +is down.*failover +volume data +failed over from w1 to w2.*node w1 +is back")
		time.Sleep(30 * time.Second)
		o.expectStale("the volume itself is on node w2")

		o.put("w2", "second")
		o.do("volume update --standby w1 data")
		o.awaitRound()
		o.expectContent("w1", "given up")
		o.OnSignal(func(*cluster.Node, *clusterpb.Task) {
			if len(o.Nodes["w1"].Runtime.Running()) > 0 && len(o.Nodes["w2"].Runtime.Running()) > 0 {
				o.T().Error("two writers are running")
			}
		})
		o.failOver("w1", "second")
		snapshot := strings.TrimSpace(o.expect("volume snapshot ls -q data", 0, ""))
		o.do("volume snapshot restore --to data=old --to wal=oldwal data " + snapshot)
		o.expect("volume backup old", 0, "given up")
		o.expect("volume snapshot rm data "+snapshot, 1, "superseded-.* is held")
		o.do("volume snapshot rm --force data " + snapshot)

		o.expect("volume rm --node w1 data", 1, "no superseded copy")
		o.expect("volume move --to w2 data wal", 1, "volume rm --node w2 data")
		o.do("volume rm --node w2 data wal")
		o.expectContent("w2", "")
		o.do("volume move --to w2 data wal")
		o.awaitRound()
	})
}

// TestFailoverSurvivesCrashes crashes each participant in each phase.
func TestFailoverSurvivesCrashes(t *testing.T) {
	for victim, managers := range map[string]int{"leader": 3, "source": 1, "target": 1} {
		t.Run(victim, func(t *testing.T) {
			withStandby(t, managers, func(o standbyOperator) {
				home, other := o.Nodes["w1"], o.Nodes["w2"]
				phaseIn := func(s *state.State) clusterpb.VolumeMove_Phase {
					v, _ := s.Volume("data")
					return v.GetMove().GetPhase()
				}
				for _, phase := range []clusterpb.VolumeMove_Phase{volume.Copying, volume.Stopping, volume.Switching} {
					o.put(home.Name, phase.String())
					o.expect("volume update --standby "+other.Name+" data", 0, "")
					o.awaitRound()
					dies := map[string]*cluster.Node{"leader": o.Leader(), "source": home, "target": other}[victim]
					cluster.SetDiskDelay(other, 100*time.Millisecond)
					o.expect("volume failover -dy data", 0, "")
					cluster.CrashWhen(dies, func(s *state.State) bool { return phaseIn(s) >= phase })
					time.Sleep(6 * time.Second) // until it is marked down
					o.Restart(dies)
					o.Eventually("the end of the failover", func() bool { return phaseIn(o.State()) >= volume.Done })
					if phaseIn(o.State()) == volume.Done {
						home, other = other, home
					} else if victim != "target" || phase == volume.Switching {
						o.T().Fatalf("the crash in phase %v aborted the failover", phase)
					}
					o.awaitRunningOn("db", home.Name)
					o.expectContent(home.Name, phase.String())
				}
			})
		})
	}
}

func TestFailoverChecksTheTarget(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.do("node update --availability pause w2")
		o.expect("volume failover --yes data", 1, "node update --availability active w2")
		o.do("node update --availability active w2", "service update -q --constraint-add node.hostname==w1 db")
		o.expect("volume failover --yes data", 1, "service db could not run on node w2: .*--force")
		o.awaitRunningOn("db", "w1")
		o.expect("volume failover --yes --force data", 0, "could not run on node w2")
		o.do("service update -q --constraint-rm node.hostname==w1 db")
		o.awaitRunningOn("db", "w2")
	})
}

// TestChoiceReleasesTheTasksOfADownNode checks that an unreachable task on a superseded copy blocks no later task.
func TestChoiceReleasesTheTasksOfADownNode(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.do("volume create --sharing onewriter data")
		o.createDB()
		o.PowerOff(o.Nodes["w1"])
		time.Sleep(10 * time.Second)
		o.do("volume choose --empty data")
		o.awaitRunningOn("db", "w2")
		o.do("volume update --availability drain data", "volume update --availability active data")
		o.awaitRunningOn("db", "w2")
	})
}

func TestFailoverNeedsTheWholeGroupInScope(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		ctx := o.T().Context()
		alice := scenario.DialAs(o.Cluster, o.Leader(), scenario.CertificateOf(o.T(), scenario.AddUser(ctx, o.Cluster, "alice", "operator,stack=mine")))
		defer alice.Close()
		const label, start = "volume update --label-add com.docker.stack.namespace=mine ", `StartFailover names:"data" names:"wal"`
		o.do(label + "data")
		alice.Expect(ctx, `PlanFailover name:"data"`, "outside your scope", "!wal")
		alice.Expect(ctx, start, scenario.OutOfScope)
		alice.Expect(ctx, `StartFailover names:"data"`, "plan it again", "!wal")
		alice.Expect(ctx, `RemoveVolumeCopy name:"wal" node:"w1"`, scenario.OutOfScope)
		o.do(label + "wal")
		alice.Expect(ctx, start, scenario.Succeeds)
		o.awaitRunningOn("db", "w2")
	})
}
