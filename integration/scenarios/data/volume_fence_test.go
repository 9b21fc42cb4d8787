package data

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// withFence runs f once the writer on w1 is behind a fence with a lease of 20 s.
func withFence(t *testing.T, managers int, f func(o standbyOperator, w1, w2 *cluster.Node)) {
	t.Helper()
	withStandby(t, managers, func(o standbyOperator) {
		o.setLease("20s")
		time.Sleep(30 * time.Second)
		f(o, o.Nodes["w1"], o.Nodes["w2"])
	})
}

func (o standbyOperator) setLease(duration string) {
	o.T().Helper()
	o.expect("volume update --failover-after "+duration+" data", 0, "")
	time.Sleep(time.Second)
	o.Eventually("the fence to be armed", func() bool {
		data, _ := state.FenceArmed(o.State(), "data")
		wal, _ := state.FenceArmed(o.State(), "wal")
		return data && wal
	})
}

// serves reports whether a container on the node can send packets.
func serves(n *cluster.Node) bool {
	return slices.ContainsFunc(n.Runtime.Running(), func(id string) bool { return !cluster.Fenced(n, id) })
}

// expectServing checks for the given time that only this node serves.
func (o standbyOperator) expectServing(n *cluster.Node, d time.Duration) {
	o.T().Helper()
	for start := time.Now(); time.Since(start) < d; time.Sleep(20 * time.Millisecond) {
		for _, other := range o.Nodes {
			if serves(other) != (other == n) {
				o.T().Fatalf("after %s, want only %s to serve, but %s serves: %v", time.Since(start), n.Name, other.Name, serves(other))
			}
		}
	}
}

func (o standbyOperator) awaitFailoverPhase(phase clusterpb.VolumeMove_Phase) {
	o.T().Helper()
	o.Within(time.Minute, phase.String(), func() bool {
		v, _ := o.State().Volume("data")
		return v.GetMove().GetPhase() >= phase
	})
}

// TestOldWriterIsFenced checks that the old writer is cut off before the new one starts, and when its node returns.
func TestOldWriterIsFenced(t *testing.T) {
	for name, fault := range map[string]func(o standbyOperator, w1, w2 *cluster.Node){
		"partition": func(o standbyOperator, w1, _ *cluster.Node) { o.Isolate(w1) },
		"crash":     func(o standbyOperator, w1, _ *cluster.Node) { o.Crash(w1) },
		"reboot while cut off": func(o standbyOperator, w1, _ *cluster.Node) {
			o.PowerOff(w1)
			cluster.BootCutOff(w1)
		},
		"lowered lease": func(o standbyOperator, w1, _ *cluster.Node) {
			o.setLease("1h")
			o.setLease("10s")
			o.Isolate(w1)
		},
		"new leader": func(o standbyOperator, w1, _ *cluster.Node) {
			o.Isolate(w1)
			o.Crash(o.Leader())
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFence(t, 3, func(o standbyOperator, w1, w2 *cluster.Node) {
				fault(o, w1, w2)
				o.Within(time.Minute, "the new writer", func() bool { return serves(w2) })
				o.expectServing(w2, time.Second)
				o.Restart(w1)
				o.expectServing(w2, 20*time.Second)
			})
		})
	}
}

// TestFailoverWaitsForTheStandbysGrants separates the source only from the manager, so the standby's node grants its
// lease until the failover starts, and then fetches its last writes.
func TestFailoverWaitsForTheStandbysGrants(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Faults: true}, func(_ context.Context, c *cluster.Cluster) {
		o, w1, w2 := standbyOperator{volumeOperator{scenario.Operator{Cluster: c}}}, c.Nodes["w1"], c.Nodes["w2"]
		o.do("volume create --standby w2 --standby-interval 10s data",
			"service create -q --name db --mount source=data,target=/d --mount source=wal,target=/w redis")
		o.put("w1", "first")
		o.awaitRound()
		o.setLease("20s")
		w1.Faults.Set(func(condition *cluster.Condition) { condition.Unreached = []*cluster.Node{c.Nodes["m1"]} })
		o.awaitFailoverPhase(volume.Stopping)
		o.expectServing(w1, 10*time.Second)
		o.Within(time.Minute, "the fence", func() bool { return !serves(w1) })
		o.put("w1", "last")
		o.Within(time.Minute, "the new writer", func() bool { return serves(w2) })
		o.expectContent("w2", "last")
		o.expectServing(w2, 10*time.Second)
		w1.Faults.Clear()
	})
}

// TestFailoverOutlastsALongLease restarts the standby's daemon, which then waits for a full lease. That is longer than
// the maximum downtime of a move.
func TestFailoverOutlastsALongLease(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		o.setLease("12m")
		o.Isolate(w1)
		time.Sleep(11 * time.Minute)
		o.Crash(w2)
		o.Restart(w2)
		time.Sleep(11*time.Minute + 30*time.Second)
		o.awaitFailoverPhase(volume.Switching)
		o.Within(time.Minute, "the new writer", func() bool { return serves(w2) })
		o.Heal()
	})
}

func TestLeaseSurvivesOneGrantor(t *testing.T) {
	for name, outage := range map[string]time.Duration{"m1": 10 * time.Minute, "w2": time.Minute} {
		t.Run(name, func(t *testing.T) {
			withFence(t, 1, func(o standbyOperator, w1, _ *cluster.Node) {
				o.PowerOff(o.Nodes[name])
				o.expectServing(w1, outage)
				o.StopGracefully(w1)
				o.expectServing(w1, 10*time.Second)
				o.Restart(w1)
				o.expectServing(w1, 30*time.Second)
				o.Restart(o.Nodes[name])
				o.expectServing(w1, 30*time.Second)
			})
		})
	}
}

func TestExpiredLeaseIsAFinding(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		o.Isolate(w2)
		o.Isolate(o.Nodes["m1"])
		time.Sleep(40 * time.Second)
		if out := w1.MusterWith(o.T().Context(), "", "info"); serves(w1) || !strings.Contains(out.Out+out.Err, "lease of volume data") {
			o.T().Errorf("w1 serves: %v, and reports %+v", serves(w1), out)
		}
		o.Heal()
		o.Within(5*time.Second, "the writer to resume", func() bool { return serves(w1) })
	})
}

func TestRemovedSettingLiftsTheFence(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, _ *cluster.Node) {
		o.do("volume update --failover-after off data")
		time.Sleep(time.Second)
		o.Isolate(w1)
		o.expectServing(w1, time.Minute)
		o.Heal()
	})
}
