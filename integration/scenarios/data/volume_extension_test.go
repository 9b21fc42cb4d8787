package data

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/raftstore/state"
)

// expectOneWriterUntil waits for the node to serve, and checks that no two nodes serve at the same time.
func (o standbyOperator) expectOneWriterUntil(deadline time.Time, old, next *cluster.Node) {
	o.T().Helper()
	o.Within(time.Until(deadline), "the new writer", func() bool { return serves(next) })
	if serves(old) {
		o.T().Fatalf("both %s and %s serve", old.Name, next.Name)
	}
}

// The returning daemon shortens the fence, so the next failover is as fast as before.
func TestPlannedStopExtendsTheLease(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		tasks := w1.Runtime.Running()
		o.StopGracefully(w1)
		o.expectServing(w1, time.Minute)
		if out := o.Leader().MusterWith(o.T().Context(), "", "findings"); out.Err != "" || strings.Contains(out.Out, "is fenced") {
			o.T().Errorf("the findings are %+v", out)
		}
		o.Restart(w1)
		o.expectServing(w1, 5*time.Second)
		if got := w1.Runtime.Running(); !slices.Equal(got, tasks) || state.LeaseExtended(o.State(), "data") {
			o.T().Errorf("w1 runs %v, want %v; extended: %t", got, tasks, state.LeaseExtended(o.State(), "data"))
		}
		o.Isolate(w1)
		o.expectOneWriterUntil(time.Now().Add(28*time.Second), w1, w2)
		o.Heal()
	})
}

// Either the leader or the standby's node can measure the extension, so the restart of one does not delay the failover.
func TestFailoverAfterAPlannedStop(t *testing.T) {
	for _, restarted := range []string{"m1", "w2"} {
		t.Run(restarted, func(t *testing.T) {
			withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
				o.do("volume update --failover-max-age 10m data")
				due := time.Now().Add(finding.RebootTime)
				o.StopGracefully(w1)
				time.Sleep(5 * time.Minute)
				o.Crash(o.Nodes[restarted])
				o.Restart(o.Nodes[restarted])
				time.Sleep(3 * time.Minute)
				o.expectServing(w1, time.Second)
				o.expectOneWriterUntil(due.Add(8*time.Second), w1, w2)
			})
		})
	}
}

func TestPlannedStopOfTheLeaderExtendsTheLease(t *testing.T) {
	for name, managers := range map[string]int{"one manager": 1, "three managers": 3} {
		t.Run(name, func(t *testing.T) {
			withData(t, managers, func(v volumeOperator) {
				o, leader := standbyOperator{v}, v.Leader()
				o.do("node update --availability active "+leader.Name,
					"service create -q --name own --constraint node.hostname=="+leader.Name+" --mount source=own,target=/d redis",
					"service update -q --constraint-rm node.hostname=="+leader.Name+" own",
					"volume update --standby w2 --failover-after 10s own")
				time.Sleep(time.Minute)
				if armed, _ := state.FenceArmed(o.State(), "own"); armed != (managers == 3) { // a sole manager cannot fail over
					o.T().Fatalf("the fence is armed: %t", armed)
				}
				o.StopGracefully(leader)
				time.Sleep(25 * time.Second)
				if !serves(leader) {
					o.T().Error("the writer is cut off")
				}
				o.Restart(leader)
			})
		})
	}
}

func TestStopWithoutALeaderKeepsTheShortLease(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		o.Isolate(w1)
		o.StopGracefully(w1)
		o.expectOneWriterUntil(time.Now().Add(28*time.Second), w1, w2)
		o.Heal()
	})
}

func TestCommandsWarnOfAnExtendedLease(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, _ *cluster.Node) {
		o.StopGracefully(w1)
		time.Sleep(time.Minute)
		const warning = "old writers may still accept writes"
		o.expect("node rm --force w1", 0, warning)
		o.expect("volume failover --yes data", 0, warning)
	})
}

// The writer outlasts its daemon by 8 minutes, without rounds.
func TestPlannedStopRespectsTheMaximumAge(t *testing.T) {
	for name, removed := range map[string]bool{"member": false, "removed": true} {
		t.Run(name, func(t *testing.T) {
			withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
				o.StopGracefully(w1)
				time.Sleep(5 * time.Minute)
				out := o.Leader().MusterWith(o.T().Context(), "", "findings").Out
				if strings.Contains(out, "needs no command") || !strings.Contains(out, "outlast their stopped daemon") || !strings.Contains(out, "may still serve") {
					o.T().Errorf("the findings are %s", out)
				}
				if removed {
					o.do("node rm --force w1")
				}
				time.Sleep(7 * time.Minute)
				out = o.Leader().MusterWith(o.T().Context(), "", "findings").Out
				if serves(w2) || !strings.Contains(out, "has not failed over") {
					o.T().Fatalf("w2 serves: %t; the findings are %s", serves(w2), out)
				}
				o.do("volume failover --yes data")
				o.expectOneWriterUntil(time.Now().Add(time.Minute), w1, w2)
			})
		})
	}
}

func TestFailedOverAdvisesNoCommandOnARemovedNode(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		o.PowerOff(w1)
		o.expectOneWriterUntil(time.Now().Add(time.Minute), w1, w2)
		o.do("node rm --force w1")
		time.Sleep(time.Minute)
		if out := o.Leader().MusterWith(o.T().Context(), "", "findings").Out; strings.Contains(out, "--node") || !strings.Contains(out, "removed with the old copy") {
			o.T().Errorf("the findings are %s", out)
		}
	})
}
