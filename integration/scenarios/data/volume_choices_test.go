package data

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/format"
)

// restoreOlder loses the manager, and restores an archive on i1.
func (o standbyOperator) restoreOlder(archive, want string) {
	o.T().Helper()
	o.Destroy(o.Nodes["m1"])
	o.Restore("i1", archive, "--availability drain", want)
}

// expectNoWriter checks for a while that a node runs no container.
func (o standbyOperator) expectNoWriter(node string, d time.Duration) {
	o.T().Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if len(o.Nodes[node].Runtime.Running()) > 0 {
			o.T().Fatalf("a writer runs on %s", node)
		}
	}
}

// failOverAfterBackup returns a backup from before a failover to w2. It leaves w1 powered off.
func (o standbyOperator) failOverAfterBackup() string {
	o.T().Helper()
	archive := o.Archive()
	o.PowerOff(o.Nodes["w1"])
	o.do("volume failover --yes data")
	o.awaitRunningOn("db", "w2")
	o.put("w2", "second")
	return archive
}

func TestOlderStateKeepsAFailover(t *testing.T) {
	const named = "volume data failed over to node w2 at "
	for name, tt := range map[string]struct {
		informed bool
		late     []string // in the order of their return
		preview  string
	}{
		"all nodes respond":            {true, nil, named},
		"the new node is late":         {true, []string{"w2"}, named + "(?s).*its tasks wait"},
		"both are late":                {true, []string{"w1", "w2"}, ""},
		"the old node was off":         {false, []string{"w1"}, named},
		"it was off and returns first": {false, []string{"w1", "w2"}, ""},
	} {
		for _, restart := range []string{"--restart-in-place=false", "--restart-in-place"} {
			t.Run(name+restart, func(t *testing.T) {
				withStandby(t, 1, func(o standbyOperator) {
					o.do("service update -q " + restart + " db")
					archive := o.failOverAfterBackup()
					if tt.informed {
						o.Restart(o.Nodes["w1"])
						o.expectNoWriter("w1", 10*time.Second)
					}
					for _, node := range tt.late {
						o.PowerOff(o.Nodes[node])
					}
					o.restoreOlder(archive, tt.preview)
					for _, node := range tt.late {
						o.Restart(o.Nodes[node])
						o.expectNoWriter("w1", 10*time.Second)
					}
					o.expectNoWriter("w1", 40*time.Second)
					o.awaitRunningOn("db", "w2")
					o.expectContent("w2", "second")
					o.expectFindings("!data-split")

					o.expect("volume choose --node w1 data wal", 0, "muster volume choose --node w1 data wal")
					o.awaitRunningOn("db", "w1")
				})
			})
		}
	}
}

func TestOlderStateDoesNotLiftTheFenceOfTheOldWriter(t *testing.T) {
	withFence(t, 1, func(o standbyOperator, w1, w2 *cluster.Node) {
		archive := o.Archive()
		o.Isolate(w1)
		o.Within(time.Minute, "the new writer", func() bool { return serves(w2) })
		o.PowerOff(w2)
		o.restoreOlder(archive, "")
		o.Heal(w1)
		for range 20 {
			time.Sleep(time.Second)
			if serves(w1) {
				o.T().Fatal("the superseded copy accepts writes")
			}
		}
		o.Restart(w2)
		o.awaitRunningOn("db", "w2")
	})
}

func TestOlderStateKeepsTheLatestChoice(t *testing.T) {
	for name, back := range map[string]func(o standbyOperator){
		"choose": func(o standbyOperator) { o.do("volume choose --node w1 data wal") },
		"failover": func(o standbyOperator) {
			o.do("volume update --standby w1 data")
			o.awaitRound()
			o.failOver("w1", "second")
		},
	} {
		for _, backup := range []string{"before", "between"} {
			t.Run(name+" "+backup, func(t *testing.T) {
				withStandby(t, 1, func(o standbyOperator) {
					archive := o.failOverAfterBackup()
					o.Restart(o.Nodes["w1"])
					time.Sleep(10 * time.Second)
					if backup == "between" {
						archive = o.Archive()
					}
					back(o)
					o.awaitRunningOn("db", "w1")
					o.restoreOlder(archive, "volume data .* node w1 at")
					o.expectNoWriter("w2", 20*time.Second)
					o.awaitRunningOn("db", "w1")
				})
			})
		}
	}
}

func TestSupersededCopyNeedsAChoiceAfterTheLossOfTheNewOne(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		archive := o.failOverAfterBackup()
		o.Restart(o.Nodes["w1"])
		time.Sleep(10 * time.Second)
		o.Destroy(o.Nodes["w2"])
		o.restoreOlder(archive, "its tasks wait")
		o.expectNoWriter("w1", time.Minute)
		o.expect("service ps --no-trunc db", 0, "was last on node w2, which is unreachable")
		o.expect("volume choose --node w1 data wal", 0, "")
		o.awaitRunningOn("db", "w1")
	})
}

// TestLateChoiceGivesUpNoWrites returns the only node with the choice after the old copy has been in use again.
func TestLateChoiceGivesUpNoWrites(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		archive := o.failOverAfterBackup()
		o.PowerOff(o.Nodes["w2"])
		o.restoreOlder(archive, "")
		o.Restart(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.PowerOff(o.Nodes["w1"])
		time.Sleep(10 * time.Second)
		o.Restart(o.Nodes["w2"])
		o.expectNoWriter("w2", 30*time.Second)
		o.Restart(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.awaitRunningOn("db", "w1")
		o.expectFindings("data-split")
	})
}

func TestRestoreWithoutAFailoverKeepsTheWriter(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		before := cluster.Containers(o.Nodes["w1"])[0].Pid
		o.PowerOff(o.Nodes["w2"])
		o.restoreOlder(o.Archive(), "")
		time.Sleep(time.Minute)
		if after := cluster.Containers(o.Nodes["w1"]); len(after) != 1 || after[0].Pid != before {
			o.T().Errorf("the containers are %v, want process %d", after, before)
		}
	})
}

func TestUpgradeStoresEarlierFailovers(t *testing.T) {
	withData(t, 1, func(v volumeOperator) {
		o := standbyOperator{v}
		o.Crash(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Fifth)
		o.Restart(o.Nodes["m1"])
		time.Sleep(10 * time.Second)
		o.do("volume create --standby w2 --standby-interval 10s data",
			"service create -q --name db --mount source=data,target=/d --mount source=wal,target=/w redis")
		o.put("w1", "first")
		o.awaitRound()
		archive := o.failOverAfterBackup()
		o.Restart(o.Nodes["w1"])
		time.Sleep(10 * time.Second)
		o.do("swarm upgrade --finalize")
		time.Sleep(10 * time.Second)
		o.restoreOlder(archive, "(?s)volume data failed over to node w2.*format is upgraded")
		o.expectNoWriter("w1", 20*time.Second)
		o.awaitRunningOn("db", "w2")
	})
}

func TestCopiesShowTheirLastWrite(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		written := time.Now()
		o.must(os.Chtimes(o.file("w1", "data"), written, written))
		o.failOverAfterBackup()
		o.Restart(o.Nodes["w1"])
		time.Sleep(10 * time.Second)
		o.expect("volume choose --node w2 data", 0, "on node w1, last written at "+written.UTC().Format(time.RFC3339))
	})
}

func TestScheduleBacksUpAfterAFailover(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.WorkDir = o.T().TempDir()
		o.do("swarm backup keygen key", "swarm backup schedule set -R key.pub "+filepath.Join(o.WorkDir, "bucket"))
		time.Sleep(10 * time.Second)
		before := o.State().Cluster().GetBackups().GetLastSuccess().GetName()
		o.failOverAfterBackup()
		o.Eventually("a backup", func() bool { return o.State().Cluster().GetBackups().GetLastSuccess().GetName() != before })
	})
}

// TestRemediesSaveTheLossOfEachFailover runs the commands that the findings of a failover and its reverse advise.
func TestRemediesSaveTheLossOfEachFailover(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		for _, nodes := range [][2]string{{"w1", "w2"}, {"w2", "w1"}} {
			o.arm("--standby " + nodes[1])
			o.put(nodes[0], "lost on "+nodes[0])
			o.cutPower(nodes[0], nodes[1])
			o.Restart(o.Nodes[nodes[0]])
			time.Sleep(30 * time.Second)
		}
		out := o.Leader().Muster(o.T().Context(), "findings", "--format", "{{.Remedy}}").Out
		saves := regexp.MustCompile(`muster (volume backup --node (\w+) [^>]*) >`).FindAllStringSubmatch(out, -1)
		if len(saves) != 4 || !strings.Contains(out, "volume snapshot rm --force --node w1 data superseded-") {
			o.T().Fatalf("want two volumes of two failovers: %s", out)
		}
		for _, save := range saves {
			o.expect(save[1], 0, "lost on "+save[2])
		}
	})
}

func TestChoiceFollowsTheData(t *testing.T) {
	for name, change := range map[string]func(o standbyOperator){
		"empty": func(o standbyOperator) {
			o.do("service scale db=0", "node update --availability pause w2", "volume choose --empty data wal", "service scale db=1")
		},
		"move": func(o standbyOperator) {
			o.failOver("w2", "first")
			o.do("volume move -q --to m1 data wal")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				archive := o.Archive()
				o.do("node update --availability active m1")
				change(o)
				o.awaitRunningOn("db", "m1")
				time.Sleep(10 * time.Second)
				o.restoreOlder(archive, "its tasks wait for node m1")
				o.expectNoWriter("w2", 30*time.Second)
			})
		})
	}
}

func TestReplicasAvoidASupersededCopy(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		o.do("service scale db=0", "volume choose --empty data", "service scale -d db=2")
		o.Eventually("both replicas", func() bool { return len(o.Serving("db")) == 2 })
	})
}
