package data

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// arm enables the automatic failover of data and wal, and waits for their fences and for a round.
func (o standbyOperator) arm(options string) {
	o.T().Helper()
	o.expect("volume update --failover-after 10s "+options+" data", 0, "")
	o.awaitProtection()
}

func (o standbyOperator) awaitProtection() {
	o.T().Helper()
	o.Within(time.Minute, "the fences", func() bool {
		data, _ := state.FenceArmed(o.State(), "data")
		wal, _ := state.FenceArmed(o.State(), "wal")
		return data && wal
	})
	o.awaitRound()
}

// cutPower expects the database on another node within --failover-after plus 8 s.
func (o standbyOperator) cutPower(from, to string) {
	o.T().Helper()
	o.PowerOff(o.Nodes[from])
	o.Within(18*time.Second, "the task on "+to, func() bool {
		return slices.ContainsFunc(o.Serving("db"), func(t *clusterpb.Task) bool { return t.GetNodeId() == o.Nodes[to].ID })
	})
}

// failovers counts the completed failovers.
func (o standbyOperator) failovers() int {
	done := make(map[string]bool)
	for s := range o.History() {
		if v, _ := s.Volume("data"); v.GetMove().GetFailover() && v.GetMove().GetPhase() == volume.Done {
			done[v.GetMove().GetId()] = true
		}
	}
	return len(done)
}

func TestAutomaticFailoverOfAFlappingNode(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.arm("")
		o.expect("volume inspect --pretty data", 0, `Failover:\s+automatic after 10s, if the standby is at most 5m0s old`)
		for range 3 {
			o.Isolate(o.Nodes["w1"])
			time.Sleep(4 * time.Second)
			o.Heal(o.Nodes["w1"])
			time.Sleep(15 * time.Second)
		}
		time.Sleep(30 * time.Second)
		o.expectFindings("!failover", "!failed-over")
		o.put("w1", "given up")
		o.cutPower("w1", "w2")
		o.expectContent("w2", "first")
		for range 3 {
			o.Restart(o.Nodes["w1"])
			time.Sleep(15 * time.Second)
			o.PowerOff(o.Nodes["w1"])
			time.Sleep(30 * time.Second)
		}
		if got := o.failovers(); got != 1 {
			o.T().Errorf("%d failovers, want 1", got)
		}
		v, _ := o.State().Volume("data")
		o.expectFindings("failed-over", "gave up the writes between "+v.GetMove().GetCapturedAt().AsTime().Format(time.RFC3339), "volume backup --node w1 data")
		o.Restart(o.Nodes["w1"])
		time.Sleep(15 * time.Second)
		o.expect("volume backup --node w1 data", 0, "given up")
		o.do("volume rm --node w1 data wal")
		time.Sleep(15 * time.Second)
		o.expectFindings("!failed-over")
	})
}

func TestAutomaticFailoverOfTheLeader(t *testing.T) {
	withStandby(t, 3, func(o standbyOperator) {
		leader := o.Leader()
		o.do("node update --availability active " + leader.Name)
		o.expect("volume move -q --to "+leader.Name+" data wal", 0, "")
		o.awaitRunningOn("db", leader.Name)
		o.arm("")
		o.cutPower(leader.Name, "w2")
		o.expectContent("w2", "first")
	})
}

func TestAutomaticFailoverOfAStatefulSet(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.UpdateService("db", func(s *clusterpb.ServiceSpec) {
			s.SlotOrder, s.Task.Containers[0].Expand = clusterpb.ServiceSpec_SLOT_ORDER_SEQUENTIAL, true
			s.Task.Labels = map[string]string{"statefulset.kubernetes.io/pod-name": "db"}
		})
		time.Sleep(time.Minute)
		o.arm("")
		o.cutPower("w1", "w2")
	})
}

func TestAutoStandbyReturnsAfterAFailover(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.arm("--standby auto")
		o.put("w1", "given up")
		o.cutPower("w1", "w2")
		o.Restart(o.Nodes["w1"])
		o.put("w2", "second")
		o.awaitProtection()
		o.expect("volume ls --protection", 0, `w1, .*\(auto\)`)
		o.expectContent("w1", "given up")
		o.cutPower("w2", "w1")
		o.expectContent("w1", "second")
		o.Restart(o.Nodes["w2"])
		time.Sleep(15 * time.Second)
		snapshot := strings.TrimSpace(o.expect("volume snapshot ls -q data", 0, ""))
		o.do("volume snapshot restore --node w1 --to data=old --to wal=oldwal data " + snapshot)
		o.expect("volume backup old", 0, "given up")
	})
}

func TestAnnouncedStopGivesUpNoData(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.arm("")
		o.put("w1", "kept")
		o.StopGracefully(o.Nodes["w1"])
		time.Sleep(2 * time.Minute)
		o.Restart(o.Nodes["w1"])
		time.Sleep(30 * time.Second)
		o.awaitRunningOn("db", "w1")
		if o.expectContent("w1", "kept"); o.failovers() > 0 {
			o.T().Error("the volume has failed over")
		}
	})
}

func TestBlockedFailoverStartsAfterItsRemedy(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.arm("")
		o.do("node update --availability pause w2")
		time.Sleep(30 * time.Second)
		o.expectFindings("failover-not-ready")
		o.do("node update --availability active w2")
		o.awaitProtection()
		o.PowerOff(o.Nodes["w1"])
		time.Sleep(6 * time.Second) // an obstacle from before the loss would withdraw the lease
		o.do("node update --availability pause w2")
		time.Sleep(30 * time.Second)
		o.expectFindings("failover-blocked", "although node w1 is down: the standby is on node w2, which accepts no tasks")
		o.do("node update --availability active w2")
		o.awaitRunningOn("db", "w2")
	})
}

func TestInspectExplainsABlockedFailover(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.arm("")
		o.do("volume update -d --availability pause wal")
		time.Sleep(30 * time.Second)
		o.expect("volume inspect --pretty data", 0, "cannot fail over automatically: volume wal is paused")
	})
}

func TestWorkloadThatCannotBeFencedIsRejected(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.do("service update -q --cap-add NET_ADMIN db")
		o.expect("volume update --failover-after 30s data", 1, "service db cannot be fenced: it has the capability CAP_NET_ADMIN")
		o.do("service update -q --cap-drop NET_ADMIN db", "volume update --failover-after 30s data")
		o.expect("service rollback -d db", 1, "cannot be fenced")
		o.expect("service create -d --name other --network host --mount source=wal,target=/w redis", 1, "volume wal .* host's network")
		const labels = ",volume-label=muster.standby=auto,volume-label=muster.standby.failover-after=30s"
		o.expect("service create -d --name other --network host --mount source=new,target=/d"+labels+" redis", 1, "volume new .* host's network")
		o.do("service create -d --name reader --network host --mount source=wal,target=/w,readonly redis")
	})
}

func TestAutomaticFailoverNeedsTheWholeGroupInScope(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		ctx := o.T().Context()
		ci, ops := scenario.ConnectUser(ctx, o.Cluster, "ci", "deployer,stack=mine"), scenario.ConnectUser(ctx, o.Cluster, "ops", "operator,stack=mine")
		defer ci.Close()
		defer ops.Close()
		const label, set = "volume update --label-add com.docker.stack.namespace=mine ", `UpdateVolume name:"data" add_labels{key:"muster.standby.failover-after" value:"30s"}`
		o.do(label + "data")
		ops.Expect(ctx, set, "permission to move every volume", "!wal")
		o.do(label + "wal")
		ci.Expect(ctx, set, "permission to move")
		ops.Expect(ctx, set, scenario.Succeeds)
	})
}

func TestAutomaticFailoverNeedsTheFifthFormat(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.StopGracefully(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Fourth)
		o.Restart(o.Nodes["m1"])
		o.RunWithInput("m1", "", "volume create --standby w1 --failover-after 30s data", 1, "needs state format 5")
		o.RunWithInput("m1", "", "volume create --standby auto data", 1, "needs state format 5")
		o.do("volume create --standby w1 --failover-after off data")
	})
}
