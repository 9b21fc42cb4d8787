package data

import (
	"strings"
	"testing"
	"time"

	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

// withFailedTest runs f after a backup of the volume data has passed its test, and the next one has failed.
func withFailedTest(t *testing.T, f func(o *restoreOperator, passed string)) {
	t.Helper()
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "latest", "data", "wal")
		passed := strings.Fields(o.muster("volume backups create -q data", 0, ""))[0]
		o.do("volume backups test data")
		o.fill("w1", "broken", "data", "wal")
		o.do("volume backups create data")
		o.Script("redis", executortest.Behaviour{Failing: "query"})
		o.do("volume update --backup-test query data")
		o.muster("volume backups test data", 1, "failed its test")
		o.AwaitFindings("backup-test-failed:data")
		f(o, passed)
	})
}

func TestClusterRestoreStopsAtDoubtfulBackup(t *testing.T) {
	for name, with := range map[string]func(*testing.T, func(*restoreOperator, string)){"drop": withEmptiedVolume, "failed test": withFailedTest} {
		t.Run(name, func(t *testing.T) {
			with(t, func(o *restoreOperator, good string) {
				o.do("swarm backup -R key.pub cluster.age")
				remedy := "backup restore data " + good
				note := `the newest backup is doubtful[^\n]*` + remedy
				o.restoreCluster("--rehearse cluster.age", 1, `\n  data: [^\n]*; warning: `+note+`.*Doubtful backups:\n  volume data: `+note)
				o.muster(remedy+" --yes", 0, "")
				o.expectContent("i1", "latest", "data", "wal")
				o.muster("swarm leave --force", 0, "")

				o.loseAll()
				o.restoreCluster("--remove-unreachable cluster.age", 1, "muster: warning: volume data: "+note)
				o.muster(remedy+" --yes", 0, "")
				o.expectDB("i1", "latest")
			})
		})
	}
}

func TestVolumeRestoreStopsAtDoubtfulBackup(t *testing.T) {
	withFailedTest(t, func(o *restoreOperator, passed string) {
		remedy := "backup restore data " + passed
		o.muster("findings --format json", 0, remedy)
		o.muster("volume backups restore data", 1, remedy+".*failed its test")
		o.do("volume backups create data")
		o.muster("volume backups restore data", 1, remedy+".*failed its test")
		o.muster("volume backups restore wal", 1, "backup restore wal .*failed its test")
		if out := o.muster("volume backups restore --force data "+passed, 0, ""); strings.Contains(out, "failed its test") {
			o.T().Errorf("the restore of the backup that passed: %s", out)
		}
		o.expectDB("w1", "latest")
	})
}

func TestRemovalOfHeldBackupNeedsForce(t *testing.T) {
	withEmptiedVolume(t, func(o *restoreOperator, held string) {
		o.muster("volume backups rm data "+held, 1, held+" is held.*--force")
		o.muster("volume backups rm --force data "+held, 0, held)
	})
}

func TestRemovalOfLastPassedBackupNeedsForce(t *testing.T) {
	withFailedTest(t, func(o *restoreOperator, passed string) {
		o.muster("volume backups rm data "+passed, 1, passed+" is the last that passed.*--force")
		o.muster("volume backups rm --force data "+passed, 0, passed)
		time.Sleep(time.Minute)
		if out := o.muster("findings --format json", 0, "the last one that passed was deleted"); strings.Contains(out, passed) {
			o.T().Errorf("the findings name the deleted backup: %s", out)
		}

		o.T().Log("without a failure, a tested backup needs no flag")
		passed = strings.Fields(o.muster("volume backups create -q data", 0, ""))[0]
		o.do("volume update --backup-test ready data", "volume backups test data", "volume backups rm data "+passed)
	})
}

func TestAPIRejectsRemovalOfHeldBackup(t *testing.T) {
	withEmptiedVolume(t, func(o *restoreOperator, held string) {
		request := &backuppb.RemoveVolumeBackupsRequest{Name: "data", Ids: []string{held}}
		stream, err := backuppb.NewVolumeBackupServiceClient(o.Control()).RemoveVolumeBackups(o.T().Context(), request)
		o.must(err)
		if _, err := stream.Recv(); err == nil || !strings.Contains(err.Error(), held+" is held") {
			o.T().Errorf("got %v, want a rejection", err)
		}
		o.muster("volume backups ls data", 0, held)
	})
}

func TestHoldRemainsUntilARestoredCopyHasABackup(t *testing.T) {
	withEmptiedVolume(t, func(o *restoreOperator, held string) {
		o.do("volume update --backup off data", "volume update --backup off wal", "volume backups restore --force data "+o.newestBackup())
		time.Sleep(5 * time.Second)
		for range 2 { // the first removal must also leave the evidence of the drop
			o.muster("volume backups rm --former data", 0, "backup "+held+" is named or held")
			o.muster("volume backups rm --former wal", 0, "is named or held")
		}
		o.do("volume backups restore --force data " + held)
		o.expectContent("w1", "latest", "data", "wal")
	})
}

func TestLastPassedBackupOutlastsARestoreOfTheFailedOne(t *testing.T) {
	withFailedTest(t, func(o *restoreOperator, passed string) {
		o.do("volume update --backup-test off data", "volume backups restore --force data "+o.newestBackup())
		o.awaitBackups("data")
		o.muster("volume backups rm --former data", 0, "backup "+passed+" is named or held")
	})
}
