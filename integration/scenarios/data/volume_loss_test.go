package data

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
)

func TestFaultyNodeFailsOverWithALastRound(t *testing.T) {
	report := func(n *cluster.Node, cause whypb.Cause, peer string) {
		n.Fault.Store(&finding.Error{Cause: cause, Evidence: finding.Harm, Text: "broken", PeerID: peer})
	}
	withStandby(t, 1, func(o standbyOperator) {
		o.do("service update -q --publish-add 5432:5432 db")
		o.arm("--standby-interval 45s")
		report(o.Nodes["m1"], whypb.Cause_CAUSE_TUNNEL_CLOSED, o.Nodes["w1"].ID)
		o.expectServing(o.Nodes["w1"], time.Minute)
		o.awaitRound()
		o.put("w1", "last")
		report(o.Nodes["w2"], whypb.Cause_CAUSE_TUNNEL_CLOSED, o.Nodes["w1"].ID)
		o.awaitFailoverPhase(volume.Stopping)
		o.Within(5*time.Second, "the new writer", func() bool { return serves(o.Nodes["w2"]) })
		o.expectServing(o.Nodes["w2"], 10*time.Second)
		o.expectContent("w2", "last")
	})
}

func TestRemovedNodeStillFailsOver(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		o.Isolate(w1)
		time.Sleep(6 * time.Second)
		o.expect("node rm --force w1", 0, "fail over automatically")
		o.Within(22*time.Second, "the new writer", func() bool { return serves(w2) })
		o.expectServing(w2, time.Second)
		o.expectContent("w2", "first")
		o.PowerOff(w1)
	})
}

func TestNewerBackupBlocksNoFailover(t *testing.T) {
	withRestores(t, 1, func(r *restoreOperator) {
		o := standbyOperator{r.volumeOperator}
		o.arm("--standby w2 --standby-interval 45s")
		o.do("volume backups create data")
		o.cutPower("w1", "w2")
	})
}

func TestStatelessTasksLeaveRoomForAFailover(t *testing.T) {
	for name, fault := range map[string]func(standbyOperator){
		"power cut": func(o standbyOperator) { o.cutPower("w1", "w2") },
		"drain":     func(o standbyOperator) { o.do("node update --availability drain w1") },
	} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				o.do("service update -q --reserve-memory 24g db", "service create -q --name web --replicas 2 --reserve-memory 24g nginx")
				o.arm("")
				o.expectFindings("!failover")
				fault(o)
				o.awaitRunningOn("db", "w2")
			})
		})
	}
}

func TestGroupsThatDoNotFitTogetherAreReported(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.do("service update -q --reserve-memory 24g db",
			"service create -q --name web --constraint node.hostname==w2 --reserve-memory 24g nginx")
		o.arm("")
		o.do("volume create --standby w2 --failover-after 10s cache",
			"service create -q --name cache --reserve-memory 24g --mount source=cache,target=/d redis")
		time.Sleep(time.Minute)
		o.expectFindings("volume cache cannot fail over automatically: .* next to the other tasks that fail over", "!volume data")
		o.cutPower("w1", "w2")
	})
}

func TestWriterThatCannotFailOverIsNotFenced(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, _ *cluster.Node) {
		o.do("service update -q --constraint-add node.hostname==w1 db")
		o.expectFindings("failover-not-ready")
		o.Isolate(w1)
		o.expectServing(w1, time.Minute)
		o.do("service update -d --constraint-rm node.hostname==w1 db")
		o.expectServing(w1, time.Minute)
		o.expectFindings("failover-blocked", "are not fenced")
		o.Heal()
	})
}
