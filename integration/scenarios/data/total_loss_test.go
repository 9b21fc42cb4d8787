package data

import (
	"errors"
	"strings"
	"testing"
	"time"

	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
)

// loseAll powers off the nodes of the cluster.
func (o *restoreOperator) loseAll() {
	for _, name := range []string{"m1", "w1", "w2"} {
		o.PowerOff(o.Nodes[name])
	}
}

// restoreCluster runs "swarm restore" on i1, which runs all later commands.
func (o *restoreOperator) restoreCluster(args string, status int, want string) string {
	o.T().Helper()
	o.on = "i1"
	out := o.muster("swarm restore -i key "+args, status, want)
	r, err := o.Nodes["i1"].Local().GetStatus(o.T().Context(), &nodepb.GetStatusRequest{})
	o.must(err)
	o.Nodes["i1"].ID = r.GetNodeId()
	return out
}

func (o *restoreOperator) joinRestored(node string) {
	o.T().Helper()
	token := strings.TrimSpace(o.muster("swarm join-token -q worker", 0, ""))
	o.must(o.Nodes[node].Join(o.T().Context(), &nodepb.JoinClusterRequest{Token: token, RemoteAddr: o.Nodes["i1"].ControlAddr()}))
}

// TestTotalLossRestoresNewestData restores a state that is older than even the first backups of its volumes.
func TestTotalLossRestoresNewestData(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "newest", "data", "wal")
		o.do("volume backups create data")
		o.loseAll()
		o.restoreCluster("--remove-unreachable bucket", 0, `newest backup:\n  volume data \(service db\)\n.*volume wal: restored on node i1`)
		o.expectDB("i1", "newest")
		o.muster("node ls --format {{.Hostname}}", 0, "^i1\n$")
		o.Eventually("the origin to be deleted", func() bool { return o.State().Secrets().GetDataRestore() == nil })
		o.awaitBackups("data")
	})
}

func TestTotalLossNamesTheNextCommand(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service create -q --name readers --replicas 2 --mount source=data,target=/d,readonly nginx",
			"volume create --label muster.backup=off scratch", "service create -q --name cache --mount source=scratch,target=/d redis")
		time.Sleep(time.Second)
		o.do("swarm backup schedule run")
		o.loseAll()
		out := o.restoreCluster("bucket", 0, `after node w1 is removed.*were taken at:\n  \w+: \S+ .*volume scratch \(service cache\) has no backup`)
		o.expectBlocked("readers", "being restored")
		o.expectBlocked("cache", "its volume scratch")
		o.muster("service why db", 6, "node rm --force "+o.Nodes["w1"].ID)

		_, next, _ := strings.Cut(out, "\n  muster ")
		o.muster(next, 0, "volume data .service.* is now restored from its backup")
		o.muster("volume backups restore --status", 0, "")
		o.expectDB("i1", "saved")
		o.expectBlocked("cache", "its volume scratch")
	})
}

func TestTotalLossSparesPartitionedNode(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "newer", "data", "wal")
		o.PowerOff(o.Nodes["m1"])
		o.Isolate(o.Nodes["w1"])
		o.restoreCluster("bucket", 0, "may have newer")
		o.expectBlocked("db", "waiting for node w1")
		o.Heal(o.Nodes["w1"])
		o.awaitPhase("data", volume.RestoreCanceled)
		o.expectDB("w1", "newer")
	})
}

func TestTotalLossSparesStandby(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "newer", "data", "wal")
		o.do("volume update --standby w2 data")
		time.Sleep(10 * time.Second)
		o.do("swarm backup -R key.pub cluster.age")
		o.PowerOff(o.Nodes["m1"])
		o.PowerOff(o.Nodes["w1"])
		o.restoreCluster("--remove-unreachable cluster.age", 0, "muster volume failover data")
		o.expectBlocked("db", "node w2 has a standby")
		o.muster("volume backups restore data", 1, "standby .* is given up")
		o.muster("volume backups restore --cancel data", 0, "")
		o.muster("volume failover --yes data", 0, "")
		o.expectDB("w2", "newer")
	})
}

// TestTotalLossSparesLaterStandby restores a state from before the standby's order.
func TestTotalLossSparesLaterStandby(t *testing.T) {
	for _, earlier := range []string{"default", "off", "w2", "m1"} {
		t.Run(earlier, func(t *testing.T) {
			withRestores(t, 1, func(o *restoreOperator) {
				o.backUpBeforeStandby(earlier)
				o.PowerOff(o.Nodes["w1"])
				o.restoreCluster("--remove-unreachable cluster.age", 0, "")
				o.Crash(o.Nodes["w2"])
				o.Restart(o.Nodes["w2"])
				time.Sleep(time.Minute)
				o.expectBlocked("db", "node w2 has a standby")
				o.muster("volume backups restore --cancel data", 0, "")
				o.muster("volume failover --yes data", 0, "")
				o.expectDB("w2", "newer")
			})
		})
	}
}

// backUpBeforeStandby saves a state with an earlier setting, gives w2 a standby with the content "newer", and loses m1.
func (o *restoreOperator) backUpBeforeStandby(earlier string) {
	const set = "volume update data --standby "
	o.fill("w1", "newer", "data", "wal")
	for _, line := range []string{set + earlier, "swarm backup -R key.pub cluster.age", set + "off", set + "w2"} {
		o.do(line)
		time.Sleep(10 * time.Second)
	}
	o.PowerOff(o.Nodes["m1"])
}

func TestAdoptedStandbyAwaitsADecision(t *testing.T) {
	for setting, want := range map[string]string{"default": "newer", "w2": "changed", "off": ""} {
		t.Run(setting, func(t *testing.T) {
			withRestores(t, 1, func(o *restoreOperator) {
				o.backUpBeforeStandby("default")
				o.restoreCluster("--remove-unreachable cluster.age", 0, "")
				time.Sleep(10 * time.Second)
				o.fill("w1", "changed", "data", "wal")
				o.muster("volume inspect --pretty data", 0, "setting was lost")
				o.muster("volume update data --standby "+setting, 0, "")
				o.muster("volume update wal --standby "+setting, 0, "")
				time.Sleep(2 * time.Minute)
				if want == "" {
					standbyOperator{o.volumeOperator}.awaitCleanup("w2")
					return
				}
				o.muster("volume failover --yes data", 0, "")
				o.expectDB("w2", want)
			})
		})
	}
}

// TestTotalLossSparesMovedVolume restores a state in which the volumes are still on the lost node.
func TestTotalLossSparesMovedVolume(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("swarm backup -R key.pub before.age", "volume move --to w2 data wal")
		o.fill("w2", "newer", "data", "wal")
		o.PowerOff(o.Nodes["m1"])
		o.PowerOff(o.Nodes["w1"])
		o.restoreCluster("--remove-unreachable before.age", 0, "")
		o.awaitPhase("data", volume.RestoreCanceled)
		o.expectContent("w2", "newer", "data", "wal")
	})
}

// TestTotalLossDoesNotRepeatARestore restores a state that was saved during a user's restore.
func TestTotalLossDoesNotRepeatARestore(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.Repositories.Delay(5 * time.Second)
		o.do("volume backups restore -df data", "swarm backup -R key.pub during.age", "volume backups restore --status")
		o.fill("w1", "newer", "data", "wal")
		o.PowerOff(o.Nodes["m1"])
		o.restoreCluster("during.age", 0, "")
		o.awaitPhase("data", volume.RestoreCanceled)
		o.expectDB("w1", "newer")
	})
}

func TestTotalLossWaitsForSuitableHosts(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service update -q --constraint-add node.hostname==w1 db",
			"service create -q --name pair --replicas 2 --replicas-max-per-node 1 --mount source=part{{.Task.Slot}},target=/d redis")
		o.awaitBackups("part1", "part2")
		o.loseAll()
		o.restoreCluster("--remove-unreachable bucket", 0, "no node can take volume data, wal.*node.hostname.*not all data is restored yet")
		o.Nodes["w1"].Wipe() // a new host with the old hostname and address
		o.Restart(o.Nodes["w1"])
		o.joinRestored("w1")
		o.expectDB("w1", "saved")
		o.Eventually("both replicas", func() bool { return len(o.Serving("pair")) == 2 })
	})
}

func TestTotalLossRetriesAcrossRestarts(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.loseAll()
		o.Repositories.Fail(errors.New("access denied"))
		o.restoreCluster("--remove-unreachable bucket", 1, "the cluster is restored, but not all of its data.*access denied")
		o.expectBlocked("db", "access denied")
		o.Repositories.Fail(nil)
		o.Repositories.Delay(10 * time.Second)
		o.awaitPhase("data", volume.RestoreDownloading)
		o.PowerOff(o.Nodes["i1"])
		o.Restart(o.Nodes["i1"])
		o.Eventually("a leader", func() bool { return o.Leader() != nil })
		o.expectDB("i1", "saved")
	})
}

func TestTotalLossStartsNothingEmpty(t *testing.T) {
	for _, args := range []string{"cluster.age", "--remove-unreachable cluster.age"} {
		t.Run(args, func(t *testing.T) {
			withRestores(t, 1, func(o *restoreOperator) {
				o.do("volume create --label muster.backup=off scratch",
					"service create -q --name agent --mode global --mount source=each,target=/d redis",
					"service create -q --name writers --replicas 2 --mount source=scratch,target=/d redis",
					"service create -q --name readers --replicas 2 --mount source=scratch,target=/d,readonly nginx")
				o.awaitBackups("each")
				o.do("swarm backup -R key.pub cluster.age")
				o.loseAll()
				o.restoreCluster(args, 0, "")
				o.expectBlocked("agent", "choose --empty each")
				o.expectBlocked("writers", "choose --empty scratch")
				o.expectBlocked("readers", "choose --empty scratch")
				o.muster("volume choose --empty scratch", 0, "")
				o.muster("volume backups restore -f --node i1 each "+o.Repositories.Backups("/each")[0].GetId(), 0, "")
				for _, service := range []string{"agent", "writers", "readers"} {
					o.awaitTaskOn(service, "i1")
				}
			})
		})
	}
}

func TestSurvivingCopyReleasesServices(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service create -q --name agent --mode global --mount source=each,target=/d redis")
		o.awaitBackups("each")
		o.do("swarm backup -R key.pub cluster.age")
		o.PowerOff(o.Nodes["m1"])
		o.PowerOff(o.Nodes["w2"])
		o.restoreCluster("cluster.age", 0, "")
		o.awaitTaskOn("agent", "i1")
	})
}

func TestTotalLossGroupsVolumesOfRemovedNode(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service create -q --name cache --constraint node.hostname==w1 --mount source=other,target=/d redis")
		o.awaitBackups("other")
		o.PowerOff(o.Nodes["w1"])
		o.do("node rm --force w1", "swarm backup -R key.pub cluster.age")
		o.PowerOff(o.Nodes["m1"])
		o.PowerOff(o.Nodes["w2"])
		o.restoreCluster("--remove-unreachable cluster.age", 0, "no node can take volume other:")
		o.expectDB("i1", "saved")
		data, _ := o.State().Volume("data")
		if wal, _ := o.State().Volume("wal"); wal.GetRestore().GetId() != data.GetRestore().GetId() {
			o.T().Error("data and wal were restored separately")
		}
	})
}
