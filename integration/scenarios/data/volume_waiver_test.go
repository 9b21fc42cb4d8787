package data

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/raftstore/state"
)

func (o standbyOperator) awaitFence(name string) {
	o.T().Helper()
	o.Within(2*time.Minute, "the fence to be armed", func() bool { armed, _ := state.FenceArmed(o.State(), name); return armed })
}

// expectOn runs a command on a node, and checks its output regardless of its exit status.
func (o standbyOperator) expectOn(n *cluster.Node, line string, wants ...string) {
	o.T().Helper()
	out := n.MusterWith(o.T().Context(), "", strings.Fields(line)...)
	for _, want := range wants {
		if !strings.Contains(out.Out+out.Err, want) {
			o.T().Errorf("%s on %s prints %+v, want %q", line, n.Name, out, want)
		}
	}
}

// After the stops, the volume is protected again.
func TestPlannedStopsCutOffNoWriter(t *testing.T) {
	for _, order := range []string{"w2 m1", "m1 w2", "m1 w1", "m1 w2 w1"} {
		t.Run(order, func(t *testing.T) {
			withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
				for name := range strings.FieldsSeq(order) {
					o.StopGracefully(o.Nodes[name])
				}
				time.Sleep(11 * time.Minute)
				o.expectServing(w1, time.Second)
				for _, name := range []string{"w1", "m1", "w2"} {
					if strings.Contains(order, name) {
						o.Restart(o.Nodes[name])
						o.expectServing(w1, 30*time.Second)
					}
				}
				o.awaitFence("data")
				o.Isolate(w1)
				o.expectOneWriterUntil(time.Now().Add(28*time.Second), w1, w2)
				o.Heal()
			})
		})
	}
}

func TestPlannedStopOfTheSoleGrantor(t *testing.T) {
	for name, managers := range map[string]int{"one manager": 1, "two managers": 2} {
		t.Run(name, func(t *testing.T) {
			withFence(t, managers, func(o standbyOperator, w1, _ *cluster.Node) {
				o.do("node update --availability active m1", "volume update --standby m1 data")
				time.Sleep(time.Minute)
				o.awaitFence("data")
				o.expect("findings", 0, "volume-lease-at-risk")
				o.StopGracefully(o.Nodes["m1"])
				o.expectServing(w1, time.Minute)
				o.Restart(o.Nodes["m1"])
				o.expectServing(w1, 30*time.Second)
				o.awaitFence("data")
			})
		})
	}
}

// The leader still has the source's report of an armed fence, so only the standby's disk prevents a second writer.
func TestWaiverOutlastsARestart(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		o.StopGracefully(o.Nodes["m1"])
		o.StopGracefully(w2)
		o.Crash(w1)
		o.Restart(w2)
		o.Restart(o.Nodes["m1"])
		time.Sleep(12 * time.Minute)
		o.expectServing(w1, time.Second)
		o.expect("volume failover --yes data", 0, "keep it powered off")
		o.Restart(w1)
	})
}

func TestStopOfTheStandbyKeepsADueFailover(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		o.Crash(w1)
		time.Sleep(17 * time.Second)
		o.StopGracefully(w2)
		o.Restart(w2)
		o.expectOneWriterUntil(time.Now().Add(time.Minute), w1, w2)
		o.Restart(w1)
	})
}

func TestUnfenceOnAWorker(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		o.expectOn(w2, "volume unfence --yes data", "has no fence on this node")
		o.Crash(w2)
		o.Crash(o.Nodes["m1"])
		time.Sleep(40 * time.Second)
		o.expectOn(w1, "findings", "volume-lease-expired", "muster volume unfence")
		o.expectOn(w1, "volume unfence data", "two servers", "not confirmed")
		o.expectServing(nil, time.Second)
		o.expectOn(w1, "volume unfence --yes data", "two servers")
		o.expectServing(w1, time.Minute)
		o.Restart(o.Nodes["m1"])
		o.Restart(w2)
		o.expectServing(w1, 30*time.Second)
		o.Isolate(w1)
		o.expectOneWriterUntil(time.Now().Add(28*time.Second), w1, w2)
		o.Heal()
	})
}

func TestManagerWithoutAQuorumListsItsFence(t *testing.T) {
	withData(t, 3, func(v volumeOperator) {
		o, m1 := standbyOperator{v}, v.Nodes["m1"]
		o.do("node update --availability active m1",
			"service create -q --name own --constraint node.hostname==m1 --mount source=own,target=/d redis",
			"service update -q --constraint-rm node.hostname==m1 own",
			"volume update --standby w2 --failover-after 10s own")
		o.awaitFence("own")
		o.Isolate(m1)
		time.Sleep(40 * time.Second)
		o.expectOn(m1, "findings", "volume-lease-expired", "muster volume unfence")
		o.expectOn(m1, "swarm health", "volume-lease-expired", "muster volume unfence")
		o.Heal()
	})
}

func TestCommandsRespectARunningLease(t *testing.T) {
	for name, check := range map[string]func(o standbyOperator, w1, w2 *cluster.Node){
		"failover": func(o standbyOperator, w1, w2 *cluster.Node) {
			o.expect("volume failover --yes --detach data", 0, "whose lease has 1m")
			o.expectOneWriterUntil(time.Now().Add(95*time.Second), w1, w2)
		},
		"host off": func(o standbyOperator, _, w2 *cluster.Node) {
			o.do("volume failover --yes --detach --host-off data")
			o.Within(10*time.Second, "the new writer", func() bool { return serves(w2) })
		},
		"choose": func(o standbyOperator, _, _ *cluster.Node) {
			o.expect("volume choose --empty data", 1, "whose lease has 1m")
			o.do("volume choose --empty --host-off data")
		},
		"archive": func(o standbyOperator, _, _ *cluster.Node) {
			o.do("node rm --force w1")
			o.expect("volume restore --node w2 data", 1, "whose lease has 1m")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
				o.setLease("2m")
				o.Isolate(w1)
				time.Sleep(30 * time.Second)
				check(o, w1, w2)
				o.Heal()
			})
		})
	}
}

// The standby's node renews the lease until the command revokes it.
func TestCommandsEndTheStandbysGrants(t *testing.T) {
	for name, line := range map[string]string{
		"failover": "volume failover --yes --detach data",
		"restore":  "volume backups restore --force --detach --node w2 data",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Faults: true}, func(_ context.Context, c *cluster.Cluster) {
				o, w1, w2 := standbyOperator{volumeOperator{scenario.Operator{Cluster: c}}}, c.Nodes["w1"], c.Nodes["w2"]
				scenario.WithBackupKey(c)
				o.do("volume create --standby w2 --standby-interval 10s data",
					"service create -q --name db --mount source=data,target=/d --mount source=wal,target=/w redis")
				o.put("w1", "first")
				o.do("swarm backup schedule set --volumes -R key.pub " + filepath.Join(c.WorkDir, "bucket"))
				o.awaitRound()
				o.setLease("3m")
				w1.Faults.Set(func(condition *cluster.Condition) { condition.Unreached = []*cluster.Node{c.Nodes["m1"]} })
				time.Sleep(time.Minute)
				o.expect(line, 0, "whose lease has [23]m")
				o.expectOneWriterUntil(time.Now().Add(190*time.Second), w1, w2)
				w1.Faults.Clear()
			})
		})
	}
}

func TestManualFailoverOfAWorkingSourceDoesNotWait(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		o.setLease("2m")
		time.Sleep(2 * time.Minute) // the standby's node assumes a grant at its start
		o.do("volume failover --yes --detach data")
		o.expectOneWriterUntil(time.Now().Add(20*time.Second), w1, w2)
	})
}
