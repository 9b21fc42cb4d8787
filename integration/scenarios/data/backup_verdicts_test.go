package data

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/executor/executortest"
)

func (o *restoreOperator) newestBackup() string {
	list := o.Repositories.Backups("/data")
	return list[len(list)-1].GetId()[:8]
}

// expectNoWriter checks that db has not started on i1, and has no volume there.
func (o *restoreOperator) expectNoWriter() {
	o.T().Helper()
	time.Sleep(5 * time.Minute)
	o.expectBlocked("db", "being restored")
	for _, v := range scenario.NodeIn(o.State(), o.Nodes["i1"]).GetVolumes() {
		if name := v.GetSpec().GetName(); name == "data" || name == "wal" {
			o.T().Errorf("i1 has the volume %s", name)
		}
	}
}

// The cluster's backup is older than both tests, and the nodes are lost right after the second one.
func TestVerdictsOutliveTheState(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service create -q --name other --mount source=files,target=/d nginx")
		o.awaitBackups("files")
		o.fill("w1", "latest", "data", "wal")
		o.do("volume backups create data", "volume backups test data")
		passed := o.newestBackup()
		o.fill("w1", "broken", "data", "wal")
		o.Script("redis", executortest.Behaviour{Failing: "query"})
		o.do("volume backups create data", "volume update --backup-test query data")
		o.muster("volume backups test data", 1, "failed its test")
		failed := o.newestBackup()
		o.loseAll()

		out := o.restoreCluster("--yes --remove-unreachable bucket", 1, passed+` of \S+, which passed its test.*`+failed+` of \S+, which failed its test`)
		o.awaitTaskOn("other", "i1")
		o.expectNoWriter()
		o.muster("findings --format json", 0, "backup restore data "+passed)
		o.muster("volume backups ls data", 0, passed+`[^\n]*tested`)
		o.muster("volume backups ls data", 0, failed+`[^\n]*failed`)
		o.muster("volume backups restore --force wal", 1, `doubtful.*restore wal \w+ --yes`)
		o.muster(regexp.MustCompile(`backup restore data \w+`).FindString(out)+" --yes", 0, "")
		o.expectDB("i1", "latest")
	})
}

func TestOlderStateKeepsTheLastPassedBackup(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume update --backup-keep 1 data", "volume update --backup-keep 1 wal")
		old := o.Archive()
		o.fill("w1", "latest", "data", "wal")
		o.do("volume backups create data", "volume backups test data")
		passed := o.newestBackup()
		o.fill("w1", "broken", "data", "wal")
		o.Script("redis", executortest.Behaviour{Failing: "query"})
		o.do("volume backups create data", "volume update --backup-test query data")
		o.muster("volume backups test data", 1, "failed its test")
		o.PowerOff(o.Nodes["m1"])
		o.Restore("i1", old, "--force", "")
		o.on = "i1"
		time.Sleep(time.Minute)
		o.muster("swarm backup schedule run", 0, "")

		o.expectKept("data", "last tested last,manual")
		o.expectKept("wal", "last tested last,manual")
		o.muster("volume backups rm data "+passed, 1, "is the last that passed")
		o.muster("volume backups restore -f data", 1, passed+".*follows a backup that failed its test")
		o.muster("volume backups test data", 0, "")
		o.muster("volume backups restore -f data", 0, "")
	})
}

func TestAcceptanceOutlivesTheState(t *testing.T) {
	withEmptiedVolume(t, func(o *restoreOperator, _ string) {
		o.do("volume backups accept data")
		o.loseAll()
		o.restoreCluster("--remove-unreachable bucket", 0, "volume data: restored")
		o.awaitBackups("data")
		o.muster("volume backups ls --format {{.Kept}} data", 0, `^(replaced\n)+(all|last)\n$`)
	})
}

// The destination is unavailable during the failover, so for a while only the state has that fact.
func TestBackupOfASupersededCopyMustBeNamed(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume update --standby w2 --backup off data", "volume update --backup off wal")
		standbyOperator{o.volumeOperator}.awaitRound()
		o.Repositories.Fail(errors.New("unavailable"))
		o.PowerOff(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.do("volume failover --yes data")
		o.expectDB("w2", "saved")
		o.Repositories.Fail(nil)
		o.Eventually("the mark", func() bool { return mark.Find(o.Repositories.Backups("/data")[0], mark.Superseded) != nil })
		o.PowerOff(o.Nodes["m1"])
		o.PowerOff(o.Nodes["w2"])

		o.restoreCluster("--detach --remove-unreachable bucket", 1, "a failover has superseded")
		o.expectNoWriter()
		o.muster("volume backups restore data "+o.newestBackup(), 0, "")
		o.expectDB("i1", "saved")
	})
}

func TestHealthyRecoveryShowsTheVerdict(t *testing.T) {
	withFailedTest(t, func(o *restoreOperator, _ string) {
		o.Script("redis", executortest.Behaviour{})
		o.do("swarm backup -R key.pub cluster.age", "volume backups test data")
		if state.VolumeBackupTest(o.State(), "data").GetFailed() != nil {
			o.T().Fatal("the repeated test has not cleared the failure")
		}
		o.loseAll()
		out := o.restoreCluster("--remove-unreachable cluster.age", 0, `data: \S+ \(\S+ ago\), passed its test`)
		if strings.Contains(out, "doubtful") {
			o.T().Errorf("the older state has undone the verdict: %s", out)
		}
	})
}

func TestFirstFailedTestOutlastsTheRetention(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.Script("redis", executortest.Behaviour{Failing: "query"})
		o.do("volume update --backup-keep 1 data", "volume update --backup-keep 1 wal",
			"volume backups create data", "volume update --backup-test query data")
		o.muster("volume backups test data", 1, "failed its test")
		o.do("volume backups create data")
		o.expectKept("data", "last failed last,manual")
		o.muster("volume backups restore -f data", 1, "follows a backup that failed its test")
	})
}

func TestOnlyTheSameTestOrAUserEndsAFailure(t *testing.T) {
	for name, ending := range map[string][]string{
		"the same test": {"volume update --backup-test query data", "volume backups test data", "volume update --backup-test ready data"},
		"a dismissal":   {"volume backups accept data"},
	} {
		t.Run(name, func(t *testing.T) {
			withFailedTest(t, func(o *restoreOperator, _ string) {
				failed := o.newestBackup()
				o.Script("redis", executortest.Behaviour{})
				o.do("volume update --backup-test off data")
				o.muster("volume backups accept data", 1, "first run .muster volume backups create data")
				o.backUpLater("data")
				o.output("findings --format json", 0, "backup-test-failed.*backups accept data")
				o.do("volume update --backup-test ready data")
				o.output("volume backups test data", 0, "Test: ready")
				o.output("findings --format json", 0, failed+" of volume data failed an earlier test")
				o.output("volume inspect --pretty data", 0, failed+" failed the test: query")
				o.output("backup status --exit-code", 1, "follows a backup that failed its test")

				o.do(ending...)
				o.AwaitFindings("")
				o.backUpLater("data")
				o.output("backup status --exit-code", 0, "")
				o.muster("backup restore --dry-run data", 0, failed+"[^\n]*failed its test")
				o.loseAll()
				o.restoreCluster("--remove-unreachable bucket", 0, "")
			})
		})
	}
}
