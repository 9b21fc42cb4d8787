package data

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// standbyOperator operates the service db, whose volumes data and wal start on w1 with a standby on w2.
type standbyOperator struct{ volumeOperator }

// withStandby runs f once the standby has the content "first". Only data has a standby setting. Its sharing mode makes an
// unfinished task block its replacement.
func withStandby(t *testing.T, managers int, f func(o standbyOperator)) {
	t.Helper()
	withData(t, managers, func(v volumeOperator) {
		o := standbyOperator{v}
		o.do("volume create --sharing onewriter --standby w2 --standby-interval 10s data",
			"service create -q --name db --mount source=data,target=/d --mount source=wal,target=/w redis")
		o.put("w1", "first")
		o.awaitRound()
		f(o)
	})
}

func (o standbyOperator) expect(line string, status int, want string) string {
	o.T().Helper()
	return o.RunWithInput(o.Leader().Name, "", line, status, want)
}

func (o standbyOperator) file(node, volume string) string {
	return filepath.Join(cluster.VolumeDir(o.Nodes[node], volume), "rows")
}

func (o standbyOperator) put(node, content string) {
	o.T().Helper()
	o.must(os.WriteFile(o.file(node, "data"), []byte(content), 0o600))
	o.must(os.WriteFile(o.file(node, "wal"), []byte(content), 0o600))
}

// get returns the content of both volumes, which must be equal.
func (o standbyOperator) get(node string) string {
	o.T().Helper()
	data, _ := os.ReadFile(o.file(node, "data"))
	if wal, _ := os.ReadFile(o.file(node, "wal")); string(wal) != string(data) {
		o.T().Fatalf("on %s, data has %q and wal has %q", node, data, wal)
	}
	return string(data)
}

func (o standbyOperator) expectContent(node, want string) {
	o.T().Helper()
	if got := o.get(node); got != want {
		o.T().Fatalf("%s has %q, want %q", node, got, want)
	}
}

// awaitRound waits for a round that captures both volumes after the call.
func (o standbyOperator) awaitRound() {
	o.T().Helper()
	start := time.Now()
	o.Within(time.Minute, "a round", func() bool {
		_, data := state.Standby(o.State(), "data")
		_, wal := state.Standby(o.State(), "wal")
		return data.GetCapturedAt().AsTime().After(start) && data.GetCaptureId() == wal.GetCaptureId()
	})
}

func (o standbyOperator) failOver(to, content string) {
	o.T().Helper()
	o.expect("volume failover --yes data", 0, "^data\nwal\n")
	o.awaitRunningOn("db", to)
	o.expectContent(to, content)
}

// awaitCleanup waits until a node has no hidden directory for the volumes.
func (o standbyOperator) awaitCleanup(node string) {
	o.T().Helper()
	o.Eventually("the cleanup on "+node, func() bool {
		left, _ := filepath.Glob(filepath.Join(cluster.VolumeDir(o.Nodes[node], "data"), "../../.[cs]*/[dw]*"))
		return len(left) == 0
	})
}

// TestStandbyRoundIsAtomic stops the target at each disk sync of a round, and loses the source before it restarts.
func TestStandbyRoundIsAtomic(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		home, other, seen := o.Nodes["w1"], o.Nodes["w2"], make(map[string]bool)
		for delay := 500 * time.Millisecond; !seen["second"] || delay < 4*time.Second; delay += time.Second {
			_, last := state.Standby(o.State(), "data")
			o.put(home.Name, "second")
			cluster.SetDiskDelay(other, time.Second)
			time.Sleep(time.Until(last.GetCapturedAt().AsTime().Add(10*time.Second + delay)))
			o.PowerOff(other)
			o.PowerOff(home)
			cluster.SetDiskDelay(other, 0)
			o.Restart(other)
			time.Sleep(5 * time.Second)
			o.do("volume failover --yes data")
			seen[o.get(other.Name)] = true

			o.Restart(home)
			home, other = other, home
			o.put(home.Name, "first")
			o.do("volume update --standby " + other.Name + " data")
			o.awaitRound()
		}
		if len(seen) != 2 || !seen["first"] {
			o.T().Errorf("the failovers found %v, want the previous and the next round", seen)
		}
	})
}

func TestLossOfTheSourceKeepsTheStandby(t *testing.T) {
	for name, lose := range map[string]func(o standbyOperator){
		"emptied": func(o standbyOperator) {
			o.put("w1", "second")
			o.must(os.Remove(o.file("w1", "wal")))
		},
		"wiped": func(o standbyOperator) { o.must(os.RemoveAll(filepath.Dir(cluster.VolumeDir(o.Nodes["w1"], "data")))) },
		"created again": func(o standbyOperator) {
			o.PowerOff(o.Nodes["w1"])
			o.join("i1")
			o.do("node rm --force w1", "volume choose --empty data", "volume choose --empty wal")
			o.awaitRunningOn("db", "i1")
			o.put("i1", "initialized")
		},
		"removed": func(o standbyOperator) {
			o.PowerOff(o.Nodes["w1"])
			o.expect("node rm --force w1", 0, `standby from \S+ on node w2: "muster volume failover data"`)
		},
		"down, and the setting changes": func(o standbyOperator) {
			o.PowerOff(o.Nodes["w1"])
			time.Sleep(20 * time.Second)
			o.expectDiagnosis("db", "muster volume failover data")
			o.do("volume update --standby m1 data")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				lose(o)
				time.Sleep(time.Minute)
				o.expectStale("the standby of volume data on node w2 is from")
				o.failOver("w2", "first")
			})
		})
	}
}

func TestStandbyFollowsMovesAndRestores(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.join("i1")
		o.Retry("volume move -q --to i1 data wal")
		o.awaitCleanup("w1")
		o.put("i1", "saved")
		backup := o.expect("volume backup --live data", 0, "")
		o.put("i1", "later")
		o.awaitRound()
		o.do("volume update --availability drain data")
		o.RunWithInput("m1", backup, "volume restore -f data", 0, "")
		o.RunWithInput("m1", backup, "volume restore -f wal", 0, "")
		o.do("volume update --availability active data")
		o.awaitRound()
		o.failOver("w2", "saved")
	})
}

func TestStandbyIsCleanedUp(t *testing.T) {
	for name, line := range map[string]string{
		"unset": "volume update --standby off data", "removed": "volume rm data wal",
	} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				if name == "removed" {
					o.do("service rm db")
					time.Sleep(5 * time.Second)
				}
				o.do(line)
				o.awaitCleanup("w1")
				o.awaitCleanup("w2")
				o.expect("volume failover --yes data", 1, "no standby|no complete standby|no volume")
			})
		})
	}
}

func TestStandbyRecoversFromLostFiles(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		dir := filepath.Join(cluster.VolumeDir(o.Nodes["w2"], "data"), "../../.standby")
		o.must(os.RemoveAll(filepath.Join(dir, "wal")))
		before := scenario.IDs(o.Serving("db"))[0]
		o.expect("volume failover --yes data", 1, "its standby is gone")
		if after := scenario.IDs(o.Serving("db")); len(after) != 1 || after[0] != before {
			o.T().Errorf("the failed failover replaced task %s with %q", before, after)
		}
		o.awaitRound()
		o.Crash(o.Nodes["w2"])
		o.must(os.WriteFile(filepath.Join(dir, ".rounds.json"), []byte("{"), 0o600))
		o.Restart(o.Nodes["w2"])
		o.awaitRound()
		o.failOver("w2", "first")
	})
}

func TestStandbyReportsOmittedVolumesOfAContainer(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.do("service rm db")
		cluster.RecordContainer(o.Nodes["w1"], containerWith("data", "wal"))
		for _, setting := range []string{"default", "off", "default", "w2"} {
			o.do("volume update wal --standby " + setting)
			time.Sleep(2 * time.Minute)
			for _, args := range [][]string{{"findings", "--format", "json"}, {"volume", "failover", "data"}} {
				if r := o.Leader().Muster(o.T().Context(), args...); strings.Contains(r.Out+r.Err, "lacks other volumes") != (setting == "default") {
					o.T().Errorf("with the setting %s: %s: %+v", setting, args, r)
				}
			}
			if r := o.Leader().Muster(o.T().Context(), "swarm", "health"); setting == "default" && !strings.Contains(r.Out, "volume data: its standby lacks") {
				o.T().Errorf("the warning does not name the volume: %+v", r)
			}
		}
		o.awaitRound()
	})
}

func TestOnlyTheTargetFetchesAStandby(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		own, err := o.Nodes["m1"].Credentials()
		o.must(err)
		conn, err := o.Nodes["m1"].Connect(o.Nodes["w1"], own)
		o.must(err)
		defer conn.Close()
		request := &nodepb.FetchStandbyRequest{Volumes: []*nodepb.StandbyBase{{Name: "data"}}}
		if err := scenario.CallMethod(o.T().Context(), conn, nodepb.StandbyService_FetchStandby_FullMethodName, request); !errdefs.IsFailedPrecondition(err) {
			o.T().Errorf("fetch by a third node: %v, want failed precondition", err)
		}
	})
}

func (o standbyOperator) expectStale(cause string) {
	o.T().Helper()
	if r := o.Leader().Muster(o.T().Context(), "findings", "--format", "json"); !strings.Contains(r.Out, "standby-stale") || !strings.Contains(r.Out, cause) {
		o.T().Errorf("no stale standby with %q: %+v", cause, r)
	}
}
