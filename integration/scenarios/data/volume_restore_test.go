package data

import (
	"context"
	"os"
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
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// restoreOperator is an operator of a cluster that backs up its volumes.
type restoreOperator struct {
	volumeOperator
	// on is the node that runs the commands.
	on string
}

// withRestores runs f on a cluster with the workers w1 and w2 and three idle hosts. The service db runs on w1. Its
// volumes data and wal contain "saved", and are backed up.
func withRestores(t *testing.T, managers int, f func(o *restoreOperator)) {
	t.Helper()
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: managers, Workers: 2, Idle: 3}, func(_ context.Context, c *cluster.Cluster) {
		o := &restoreOperator{volumeOperator{scenario.Operator{Cluster: c}}, "m1"}
		scenario.WithBackupKey(c)
		o.do("node update --availability pause w2",
			"service create -q --name db --mount source=data,target=/d --mount source=wal,target=/w redis", "node update --availability active w2")
		o.fill("w1", "saved", "data", "wal")
		o.do("swarm backup schedule set --volumes -R key.pub " + filepath.Join(c.WorkDir, "bucket"))
		o.awaitBackups("data", "wal")
		f(o)
	})
}

func (o *restoreOperator) muster(line string, status int, want string) string {
	o.T().Helper()
	return o.RunWithInput(o.on, "", line, status, "(?s)"+want)
}

func (o *restoreOperator) awaitBackups(names ...string) {
	o.T().Helper()
	for _, name := range names {
		o.Within(10*time.Minute, "a backup of "+name, func() bool { return state.VolumeBackupStatus(o.State(), name).GetLastSuccess() != nil })
	}
}

func (o *restoreOperator) fill(node, content string, names ...string) {
	o.T().Helper()
	for _, name := range names {
		o.must(os.WriteFile(filepath.Join(cluster.VolumeDir(o.Nodes[node], name), "rows"), []byte(content), 0o600))
	}
	time.Sleep(time.Second)
}

func (o *restoreOperator) expectContent(node, want string, names ...string) {
	o.T().Helper()
	for _, name := range names {
		if got, err := os.ReadFile(filepath.Join(cluster.VolumeDir(o.Nodes[node], name), "rows")); string(got) != want {
			o.T().Fatalf("volume %s on %s contains %q (%v), want %q", name, node, got, err, want)
		}
	}
}

func (o *restoreOperator) awaitTaskOn(service, node string) {
	o.T().Helper()
	o.Eventually(service+" to run on "+node, func() bool {
		return slices.ContainsFunc(o.Serving(service), func(t *clusterpb.Task) bool { return t.GetNodeId() == o.Nodes[node].ID && lifecycle.Wanted(t) })
	})
}

// expectDB waits until db runs on a node, and checks its volumes.
func (o *restoreOperator) expectDB(node, want string) {
	o.T().Helper()
	o.awaitTaskOn("db", node)
	o.expectContent(node, want, "data", "wal")
}

func restorePhase(st *state.State, name string) clusterpb.VolumeRestore_Phase {
	v, _ := st.Volume(name)
	return v.GetRestore().GetPhase()
}

func (o *restoreOperator) awaitPhase(name string, phase clusterpb.VolumeRestore_Phase) {
	o.T().Helper()
	o.Within(5*time.Minute, "the restore of "+name+" to be "+volume.Word(phase), func() bool { return restorePhase(o.State(), name) == phase })
}

func TestBackupIsRestoredInPlace(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		first := o.Repositories.Backups("/wal")[0].GetId()
		o.fill("w1", "second", "data", "wal")
		o.do("volume backups create data")
		o.fill("w1", "current", "data", "wal")
		for line, want := range map[string]string{
			"data":                "volume data on node w1 is replaced.*volume wal on node w1 is replaced.*--force",
			"--to wal data":       "already a volume wal",
			"-f --node m1 data":   "m1 .it is drained",
			"-f data 0123456789a": "not among the backups",
			"other":               "has no backup",
			"--to ../x data":      "volume name",
			"--cancel data":       "not being restored",
			"--status data":       "takes no arguments",
		} {
			r := o.Nodes["m1"].Muster(o.T().Context(), strings.Fields("volume backups restore "+line)...)
			if r.Status == 0 || !regexp.MustCompile(want).MatchString(r.Err) {
				o.T().Errorf("%s: %+v, want %q", line, r, want)
			}
		}
		o.muster("volume backups restore --to copy --node w2 data", 0, "^copy\n")
		o.expectContent("w2", "second", "copy")
		o.expectDB("w1", "current")

		o.Repositories.Delay(10 * time.Second)
		o.muster("volume backups restore -f data", 0, `^data\nwal\n.*volume data: downloading to node w1: \S+ of .*restored on node w1`)
		o.expectDB("w1", "second")
		o.muster("volume backups restore -f wal "+first[:8], 0, "")
		o.expectDB("w1", "saved")
	})
}

func TestFailedRestoreChangesNothing(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "current", "data", "wal")
		o.Repositories.Delay(time.Minute)
		o.do("volume backups restore -df data")
		o.muster("volume backups restore -f wal", 1, "already being restored")
		o.RunWithInput("m1", "archive", "volume restore -f data", 1, "already being restored")
		o.muster("volume move --to w2 data wal", 1, "being restored")
		o.do("volume backups restore --cancel wal")
		time.Sleep(3 * time.Minute)

		o.do("volume backups restore -df --node w2 data")
		o.PowerOff(o.Nodes["w2"])
		o.awaitPhase("data", volume.RestoreFailed)

		o.Repositories.Damage("/wal")
		o.muster("volume backups restore -f data", 1, "was not restored.*damaged")
		o.expectDB("w1", "current")
		if tasks := o.Tasks("db"); len(tasks) != 1 {
			o.T().Errorf("db has had %d tasks, want 1", len(tasks))
		}
		if r := o.Nodes["m1"].Muster(o.T().Context(), "swarm", "health"); !strings.Contains(r.Out, "restore of volume data: failed") {
			o.T().Errorf("the failure is not a finding: %+v", r)
		}

		o.muster("volume backups restore --to copy wal", 1, "damaged")
		o.do("service create -d --name report --mount source=copy,target=/d redis")
		o.expectBlocked("report", "its restore failed")
		o.do("service rm report")
		time.Sleep(time.Second)
		o.do("volume backups restore --cancel copy")
		o.muster("volume ls -q", 0, "^data\nwal\n$")
	})
}

func TestBackupIsRestoredAfterNodeLoss(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "newer", "data", "wal")
		o.Isolate(o.Nodes["w1"])
		o.expectBlocked("db", "")
		o.expectDiagnosis("db", "muster backup restore --lost data")
		o.muster("volume backups restore data", 1, "on node w1, which may be newer")
		o.do("volume backups restore -f data")
		o.expectDB("w2", "saved")
		o.Heal(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.awaitRunningOn("db", "w2")
		o.expectContent("w1", "newer", "data", "wal")
	})
}

func TestRemovedVolumeIsRestored(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service rm db")
		o.Retry("volume rm data wal")
		o.do("volume backups restore --node w2 data")
		o.expectContent("w2", "saved", "data", "wal")
	})
}

func TestRestoreMentionsEarlierCopy(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service rm db")
		o.Retry("volume rm data wal")
		o.do("service create -q --name db --mount source=data,target=/d redis")
		o.awaitBackups("data")
		o.muster("volume backups restore data", 1, "earlier copy.*backups ls data")
		o.muster("volume backups restore -f data", 1, "doubtful.*earlier copy")
		o.do("volume backups accept data")
		o.muster("volume backups restore -f data", 0, "warning: .*earlier copy")
		o.muster("volume backups restore -q --to copy data "+o.Repositories.Backups("/data")[0].GetId(), 0, "^copy\n$")
	})
}

func TestRestoreMentionsOmittedVolumes(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		const note, noNote = "not in this backup", "is replaced: add --force"
		o.muster("volume backups restore data", 1, noNote)
		o.do("service rm db")
		time.Sleep(time.Minute)
		o.do("volume backups create data") // no writer connects it to wal
		o.muster("volume backups restore data", 1, note)
		o.muster("volume backups restore data "+o.Repositories.Backups("/data")[1].GetId(), 1, note)
		o.Retry("volume rm wal")
		o.muster("volume backups restore data", 1, noNote)
	})
}

func TestRestoreSurvivesCrashes(t *testing.T) {
	for _, phase := range []clusterpb.VolumeRestore_Phase{volume.RestoreDownloading, volume.RestoreStopping, volume.RestoreInstalling} {
		t.Run(volume.Word(phase), func(t *testing.T) {
			withRestores(t, 3, func(o *restoreOperator) {
				o.fill("w1", "current", "data", "wal")
				o.Repositories.Delay(5 * time.Second)
				leader := o.Leader()
				o.do("volume backups restore -df data")
				cluster.CrashWhen(leader, func(st *state.State) bool { return restorePhase(st, "data") >= phase })
				o.Crash(o.Nodes["w1"])
				o.Restart(o.Nodes["w1"])
				o.awaitPhase("data", volume.RestoreDone)
				o.expectDB("w1", "saved")
			})
		})
	}
}

func TestRestoresAreScoped(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		ctx := o.T().Context()
		ci := scenario.ConnectUser(ctx, o.Cluster, "ci-a", "deployer,stack=a")
		defer ci.Close()
		ci.Expect(ctx, `StartRestore name:"data" new_name:"a_copy"`, "^permission denied")
		o.do("volume update --label-add com.docker.stack.namespace=a data", "volume backups create data")
		ci.Expect(ctx, `StartRestore name:"data" force:true`, "^permission denied") // wal is in its group
		ci.Expect(ctx, `StartRestore name:"data"`, "^permission denied")
		ci.Expect(ctx, `StartRestore name:"data" new_name:"b_copy"`, "^permission denied")
		ci.Expect(ctx, `StartRestore name:"data" new_name:"a_copy"`, scenario.Succeeds)
		o.awaitPhase("a_copy", volume.RestoreDone)
		o.Repositories.Delay(time.Minute)
		o.do("volume backups restore -df data")
		ci.Expect(ctx, `CancelRestore name:"data"`, "^permission denied")
		ci.Expect(ctx, "ListRestores", "a_copy", `!"wal"`)

		o.do("volume backups restore --cancel data", "volume update --label-add com.docker.stack.namespace=a wal", "volume backups create data",
			"service create -d --name agent --replicas 0 --privileged --mount source=wal,target=/w redis")
		ci.Expect(ctx, `StartRestore name:"data" force:true`, scenario.NeedsAdmin)
	})
}
