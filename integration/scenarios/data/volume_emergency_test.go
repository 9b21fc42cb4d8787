package data

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/executor/executortest"
)

// expectFindings matches the list of findings against patterns. A pattern that starts with "!" must not match.
func (o volumeOperator) expectFindings(patterns ...string) {
	o.T().Helper()
	out := o.Leader().Muster(o.T().Context(), "findings", "--format", "json").Out
	for _, pattern := range patterns {
		if pattern, absent := strings.CutPrefix(pattern, "!"); regexp.MustCompile(pattern).MatchString(out) == absent {
			o.T().Errorf("want a match of %s to be %t: %s", pattern, !absent, out)
		}
	}
}

// TestAdviceLeadsToNewestCopy takes a backup while the standby's node is down, and then loses the volume's node.
func TestAdviceLeadsToNewestCopy(t *testing.T) {
	withRestores(t, 1, func(r *restoreOperator) {
		o := standbyOperator{r.volumeOperator}
		o.do("volume update --standby w2 --standby-interval 10s data")
		o.awaitRound()
		o.PowerOff(o.Nodes["w2"])
		r.fill("w1", "newest", "data", "wal")
		o.do("volume backups create data", "volume snapshot create --name before data")
		r.muster("volume snapshot restore data before", 1, `volume on node w1, current.*snapshot before on node w1.*backup \w+, from.*standby on node w2`)
		o.PowerOff(o.Nodes["w1"])
		o.Restart(o.Nodes["w2"])
		time.Sleep(time.Minute)

		const restore, copies = "muster backup restore --lost data", `data \(backup, \S+ old, newest; standby on w2, \S+ old\)`
		o.expectFindings(copies, "newest copy, without the later writes: "+restore+"; If it is permanently lost", "!volume failover")
		o.expectDiagnosis("db", "later writes: "+restore+".*standby on node w2, from .* ago.*muster volume failover data")
		r.muster("volume failover --node w1", 1, `backup \w+, from [^\n]*newest.*standby on node w2.*does not use the newest copy of volume data; to use it: muster backup restore data.*not confirmed`)
		r.muster("volume backups restore data", 1, `backup \w+, from [^\n]*newest.*standby on node w2, from`)
		r.muster("node rm --force w1", 0, copies+".*later writes: "+restore)
		time.Sleep(time.Minute)
		o.expectFindings("volume-unavailable", copies, "later writes: "+restore, "!volume failover")
		r.muster("volume choose --empty wal", 0, "volume on node w1, missing.*does not use the newest copy of volume wal")
		o.do("volume backups restore -f data")
		r.expectDB("w2", "newest")
	})
}

func TestFailoverOfAllVolumesOfANode(t *testing.T) {
	for _, removed := range []bool{false, true} {
		t.Run(map[bool]string{false: "down", true: "removed"}[removed], func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				o.do("node update --availability pause w2")
				for _, name := range []string{"queue", "pinned", "bare"} {
					o.do("service create -q --name " + name + " --mount source=" + name + ",target=/d redis")
					o.write("w1", name)
				}
				o.do("node update --availability active w2", "volume update --standby w2 queue", "volume update --standby w2 pinned",
					"service update -q --constraint-add node.hostname==w1 pinned")
				o.expect("volume failover", 2, "either a volume or --node")
				o.expect("volume failover --node w1 data", 2, "either a volume or --node")
				o.expect("volume failover --node w2", 1, "node w2 has no volume with a standby")
				o.expect("volume failover --node w9", 1, "w9")
				o.awaitRound()
				o.PowerOff(o.Nodes["w1"])
				time.Sleep(20 * time.Second)
				o.expectFindings(`queue \(standby on w2, \S+ old, newest\)`, `bare \(none\)`, `failover --node w1, muster volume failover pinned \(blocked: `)
				if removed {
					o.expect("node rm w1", 0, "muster volume failover --node w1")
				}
				r := o.Leader().MusterWith(o.T().Context(), "y\n", "volume", "failover", "--node", "w1")
				if r.Status != 1 || r.Out != "data\nwal\nqueue\n" || strings.Count(r.Err, "[y/N]") != 1 ||
					!regexp.MustCompile(`(?s)bare has no standby.*left out: service pinned could not run.*\[y/N]`).MatchString(r.Err) {
					o.T().Fatalf("%+v", r)
				}
				o.awaitRunningOn("db", "w2")
				o.awaitRunningOn("queue", "w2")
				o.expectContent("w2", "first")
				o.do("service update -d --constraint-rm node.hostname==w1 pinned")
				o.expect("volume failover --yes --node w1", 0, "^pinned\n")
			})
		})
	}
}

func TestMoveToStandbySwapsRoles(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		for _, move := range [][2]string{{"w2", "w1"}, {"w1", "w2"}, {"w2", "w1"}} {
			o.do("volume move data wal --to " + move[0])
			o.put(move[0], "on "+move[0])
			o.awaitRound()
			o.awaitRound()
			o.expect("volume ls --protection", 0, `data .* `+move[1]+`, .* ago\s+\n`)
			o.expectFindings("!standby")
		}
		// A failed move replaces the record from which the swap was derived.
		cluster.SetDiskDelay(o.Nodes["w1"], time.Second)
		o.do("volume move -d data wal --to w1", "volume move --cancel data")
		cluster.SetDiskDelay(o.Nodes["w1"], 0)
		o.awaitRound()
		o.PowerOff(o.Nodes["w2"])
		o.failOver("w1", "on w2")
		o.Restart(o.Nodes["w2"])
		o.awaitRound()
		o.do("volume rm --node w2 data wal", "volume move data wal --to w2")
		o.awaitRound()
		const file = `{services: {a: {image: redis, volumes: ["data:/d:ro"]}}, volumes: {data: {name: data, labels: {muster.standby: m1}}}}`
		o.RunWithInput("m1", file, "stack deploy --plan --on-drift overwrite -c - s", 0, "deletes its standby on node w1")
	})
}

func TestUnusableStandbyIsReported(t *testing.T) {
	const rejected = "a failover to its standby would be rejected: service db could not run on node w2: node.hostname==w1 is not met"
	withStandby(t, 1, func(o standbyOperator) {
		o.expectFindings("!unusable")
		o.expect("service update -q --constraint-add node.hostname==w1 db", 0, rejected)
		o.do("volume update --standby off data")
		o.awaitCleanup("w2")
		o.expect("volume update --standby w2 data", 0, rejected)
		o.awaitRound()
		o.expectFindings("volume-protection-unusable", rejected)
		o.expect("volume ls --protection", 0, `w2, .* \(unusable\)`)
		o.do("service update -q --constraint-rm node.hostname==w1 db", "node update --availability drain w2")
		time.Sleep(10 * time.Second)
		o.expectFindings("volume-protection-unusable", "node update --availability active w2")
		o.do("node update --availability active w2")
		time.Sleep(10 * time.Second)
		o.expectFindings("!unusable")

		const file = `{services: {db: {image: redis, volumes: ["data:/d"], deploy: {placement: {constraints: [node.hostname==w1]}}}}, volumes: {data: {labels: {muster.standby: w2}}}}`
		for _, option := range []string{"--plan", "-d"} {
			o.RunWithInput("m1", file, "stack deploy "+option+" -c - s", 0, "volume s_data: a failover to its standby would be rejected")
		}
	})
}

func TestStandbyOfTheOnlyManagerNeedsBackups(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		scenario.WithBackupKey(o.Cluster)
		o.do("node update --availability active m1", "node update --availability pause w1", "node update --availability pause w2", createDB,
			"node update --availability active w1", "node update --availability active w2")
		o.write("m1", "data")
		o.RunWithInput("m1", "", "volume update --standby w1 data", 0, "the only manager is the volume's own node.*backup schedule set")
		o.do("swarm backup schedule set -R key.pub " + filepath.Join(o.WorkDir, "bucket"))
		o.RunWithInput("m1", "", "volume update --standby w2 data", 0, "^data\n.*: this change deletes its standby on node w1\n$")
	})
}

func TestChosenCopyWaitsForTheOldWriter(t *testing.T) {
	const create = "service create -q --name db --mount source=data,target=/d --mount source=wal,target=/w redis"
	for name, tt := range map[string]struct{ before, after string }{
		"replaced":     {"service ls", "service ls"},
		"scaled again": {"service scale -d db=0", "service scale -d db=1"},
		"re-created":   {"service rm db", create},
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(v volumeOperator) {
				o := standbyOperator{v}
				o.Script("redis", executortest.Behaviour{StopDelay: 5 * time.Second})
				o.do("volume create --standby w2 --standby-interval 10s data", create)
				o.put("w1", "first")
				o.awaitRound()
				o.failOver("w2", "first")
				o.do(tt.before)
				o.expect("volume choose --node w1 data", 0, `superseded copy on node w1, in use until the failover at .*\n +muster volume choose --node w1 data`)
				o.do("volume choose --node w1 wal", tt.after)
				o.awaitRunningOn("db", "w1")
				for s := range o.History() {
					running := slices.DeleteFunc(state.VolumeTasks(s)["data"], func(t *clusterpb.Task) bool { return t.GetStatus().GetState() != lifecycle.Running })
					if len(running) > 1 {
						o.T().Fatalf("two writers run at index %d", s.Index)
					}
				}
			})
		})
	}
}

func TestRemovalNamesTheOtherCopies(t *testing.T) {
	withRestores(t, 1, func(r *restoreOperator) {
		r.do("volume update --standby w2 data")
		standbyOperator{r.volumeOperator}.awaitRound()
		r.do("volume snapshot create --name before data", "service rm db")
		time.Sleep(5 * time.Second)
		r.muster("volume rm data", 0, `deleted with volume data: snapshot before.*deleted with volume data: standby on node w2.*kept .*: muster backup restore data`)
	})
}

func TestRestoreNamesNodeWithSupersededCopy(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume backups restore -f --node w2 data")
		o.expectDB("w2", "saved")
		o.PowerOff(o.Nodes["w2"])
		o.Eventually("w2 to be down", func() bool {
			return scenario.NodeIn(o.State(), o.Nodes["w2"]).GetStatus().GetState() == clusterpb.NodeStatus_STATE_DOWN
		})
		o.muster("volume backups restore -f data", 1, `no node can take volume data, wal: w1 \(it has another copy, which --node w1 replaces\), m1`)
		o.do("volume backups restore -f --node w1 data")
		o.expectDB("w1", "saved")
	})
}
