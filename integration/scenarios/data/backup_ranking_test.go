package data

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/volumes"
)

func TestAnotherTestDoesNotOverruleAFailure(t *testing.T) {
	withFailedTest(t, func(o *restoreOperator, passed string) {
		failed := o.newestBackup()
		o.do("volume update --backup-test ready data")
		o.muster("volume backups test data", 0, "")
		o.muster("backup restore -y data", 1, failed+`[^\n]* failed its test.*the safest is backup `+passed)
		o.muster("volume backups ls data", 0, passed+`[^\n]*tested`)
		o.loseAll()
		o.restoreCluster("--yes --remove-unreachable bucket", 1, passed+` of \S+, which passed its test`)
		o.expectNoWriter()
	})
}

func TestRestoreThatHasAskedWaitsForAChoice(t *testing.T) {
	withEmptiedVolume(t, func(o *restoreOperator, held string) {
		o.loseAll()
		o.restoreCluster("--yes --remove-unreachable bucket", 1, "doubtful")
		o.muster("volume update --backup-shrink allow data", 0, "") // the doubt ends
		o.expectNoWriter()
		o.muster("volume backups restore data "+held, 0, "")
		o.expectDB("i1", "latest")
	})
}

func TestFindingsRecommendTheBackupThatPassed(t *testing.T) {
	withFailedTest(t, func(o *restoreOperator, passed string) {
		o.PowerOff(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.expectDiagnosis("db", "later writes: muster backup restore --lost data "+passed)
	})
}

func TestBackupsKeepTheirVerdictAfterARestore(t *testing.T) {
	withFailedTest(t, func(o *restoreOperator, passed string) {
		o.do("backup restore -y data " + passed)
		o.awaitBackups("data", "wal")
		o.muster("backup restore --dry-run data", 0, `SIZE +VERDICT.*`+passed+` +backup +\S+ +6B +passed its test\n`)
	})
}

// withRecreatedVolume runs f after the volume files was removed with 2 MB of data, and a new one has a tiny backup.
func withRecreatedVolume(t *testing.T, f func(o *restoreOperator, large string)) {
	t.Helper()
	withRestores(t, 1, func(o *restoreOperator) {
		const create = "service create -q --name app --constraint node.hostname!=w2 --constraint node.hostname!=m1 --mount source=files,target=/d nginx"
		o.do(create)
		o.fill("w1", strings.Repeat("x", 2<<20), "files")
		large := strings.Fields(o.muster("volume backups create -q files", 0, ""))[0]
		o.do("service rm app")
		time.Sleep(time.Minute)
		o.do("volume rm files")
		time.Sleep(time.Minute)
		o.do(create)
		o.fill("w1", "new", "files")
		o.do("volume backups create files", "volume backups create files")
		f(o, large)
	})
}

func TestSmallBackupOfARecreatedVolumeNeedsAChoice(t *testing.T) {
	withRecreatedVolume(t, func(o *restoreOperator, large string) {
		o.muster("backup restore -y files", 1, "drop in size.*the safest is backup "+large)
		o.muster("volume backups restore -f files", 1, "backup restore files "+large)
		o.AwaitFindings("")
		o.muster("volume backups accept files", 0, large)
		o.fill("w1", "mistake", "files")
		o.do("backup restore -y files")
		o.expectContent("w1", "new", "files")
	})
}

func TestRestoredSmallerCopyRecoversUnattended(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		small := o.newestBackup()
		o.fill("w1", strings.Repeat("x", 2<<20), "data")
		o.do("volume backups create data", "backup restore -y data "+small)
		o.awaitBackups("data", "wal")
		time.Sleep(time.Minute)
		o.loseAll()
		o.restoreCluster("--yes --remove-unreachable bucket", 0, "volume data: restored")
		o.expectDB("i1", "saved")
	})
}

func TestEmptyBackupIsDoubtfulOnlyIfTheVolumeHasData(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service create -q --name app --constraint node.hostname==w1 --mount source=files,target=/d nginx", "volume backups create files")
		o.must(os.Mkdir(filepath.Join(cluster.VolumeDir(o.Nodes["w1"], "files"), "cache"), 0o700))
		o.muster("backup restore --dry-run files", 0, "0B")
		o.fill("w1", "rows", "files")
		o.muster("backup restore -y files", 1, "is empty, although the volume has data")
		o.expectContent("w1", "rows", "files")
	})
}

func TestCopyAfterAHeldSnapshotMustBeNamed(t *testing.T) {
	withHeldSnapshot(t, func(s scenario.ImageScene, snapshot string) {
		s.Run("", "volume snapshot create --name damaged data", 0, "")
		s.Run("", "backup restore -y data", 1, "the safest is snapshot "+snapshot)
		s.Run("", "backup restore -y data "+snapshot, 0, "")
		time.Sleep(time.Minute)
		s.Run("", "backup restore -y data", 1, "after a held snapshot")
		s.Run("", "volume snapshot create --name repaired data", 0, "")
		s.Run("", "backup restore --dry-run data", 0, "Restore data from repaired")
	})
}

func TestHoldOutlivesItsNode(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		before := o.newestBackup()
		o.do("volume snapshot create --name held data")
		o.offline("w1", func(s *volumes.Store) {
			_, err := volumes.Server{Store: s}.HoldVolumeSnapshot(o.T().Context(), &nodepb.HoldVolumeSnapshotRequest{Name: "data", Snapshot: "held"})
			o.must(err)
		})
		o.fill("w1", "broken", "data", "wal")
		o.do("volume backups create data")
		o.output("backup status", 0, "data +unknown.*after a held snapshot: if the data is intact, remove")
		o.loseAll()
		o.restoreCluster("--yes --remove-unreachable bucket", 1, before+".*taken after a held snapshot")
		o.expectNoWriter()
		o.muster("volume backups restore data "+before, 0, "")
		o.expectDB("i1", "saved")
	})
}
