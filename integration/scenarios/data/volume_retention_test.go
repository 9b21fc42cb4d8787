package data

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/format"
)

// expectKept compares the reasons of a volume's backups, oldest first.
func (o *restoreOperator) expectKept(name, want string) {
	o.T().Helper()
	time.Sleep(5 * time.Second)
	if got := strings.Join(strings.Fields(o.muster("volume backups ls --format {{.Kept}} "+name, 0, "")), " "); got != want {
		o.T().Fatalf("the backups of %s are kept as %q, want %q", name, got, want)
	}
}

// withEmptiedVolume runs f after three backups of the emptied volume data, of which the retention keeps one. held is
// the last backup with data.
func withEmptiedVolume(t *testing.T, f func(o *restoreOperator, held string)) {
	t.Helper()
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume update --backup-keep 1 data", "volume update --backup-keep 1 wal")
		o.fill("w1", "latest", "data", "wal")
		held := strings.Fields(o.muster("volume backups create -q data", 0, ""))[0]
		o.must(os.Remove(filepath.Join(cluster.VolumeDir(o.Nodes["w1"], "data"), "rows")))
		for range 3 {
			time.Sleep(time.Second)
			o.muster("volume backups create data", 0, "volume data may have lost data: backup .* has 0B in 0 files, but backup "+held+" .*backups accept data")
		}
		o.expectKept("data", "last held shrunk last,manual")
		o.expectKept("wal", "last group group last,manual")
		o.muster("findings --format json", 0, "volume-backup-shrunk")
		f(o, held)
	})
}

func TestLastBackupOfAnEmptiedVolumeIsHeld(t *testing.T) {
	withEmptiedVolume(t, func(o *restoreOperator, held string) {
		remedy := "backup restore data " + held
		o.muster("findings --format json", 0, remedy)
		o.muster("volume backups restore data", 1, remedy+".*may lack data")
		o.do(remedy + " --yes")
		o.expectDB("w1", "latest")
		o.awaitBackups("data")
		o.AwaitFindings("")
	})
}

func TestAcceptedDropExpires(t *testing.T) {
	withEmptiedVolume(t, func(o *restoreOperator, held string) {
		o.muster("volume backups accept data wal", 0, "Accepted for volume data: .*"+held+".*Volume wal has no held backup")
		o.AwaitFindings("")
		o.expectKept("data", "last expired expired last,manual")
		if out := o.muster("volume backups create data", 0, ""); strings.Contains(out, "lost") {
			o.T().Errorf("after the acceptance: %s", out)
		}
		o.expectKept("data", "last last,manual")
		o.muster("volume backups accept nope", 1, "no volume")
	})
}

// TestDropOutlastsARestoreOfTheEmptyBackup restores the newest backup by its ID.
func TestDropOutlastsARestoreOfTheEmptyBackup(t *testing.T) {
	withEmptiedVolume(t, func(o *restoreOperator, held string) {
		o.do("volume backups restore --force data " + o.newestBackup())
		o.awaitBackups("data")
		o.AwaitFindings("volume-backup-shrunk:data")
		o.muster("volume backups rm --former data", 0, "backup "+held+" is named or held")
		o.do("volume backups create data")
		o.muster("volume backups ls data", 0, held)
		o.AwaitFindings("volume-backup-shrunk:data")
	})
}

func TestHoldSurvivesARestoreOfAnOlderState(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume update --backup-keep 1 data")
		old := o.Archive()
		o.fill("w1", "latest", "data", "wal")
		held := strings.Fields(o.muster("volume backups create -q data", 0, ""))[0]
		o.fill("w1", "", "data")
		o.do("volume backups create data")
		o.PowerOff(o.Nodes["m1"])
		o.Restore("i1", old, "--force", "")
		o.on = "i1"
		time.Sleep(time.Minute)
		o.muster("swarm backup schedule run", 0, "volume data may have lost data.*"+held)
		o.muster("volume backups ls data", 0, held+`[^\n]* held`)
		o.muster("findings --format json", 0, "volume-backup-shrunk")
	})
}

func TestVolumeMayShrinkIfAllowed(t *testing.T) {
	withEmptiedVolume(t, func(o *restoreOperator, _ string) {
		o.muster("volume update --backup-shrink maybe data", 2, "use hold or allow")
		o.muster("volume update --backup-shrink allow data", 0, takesEffect)
		o.do("volume backups create data")
		o.AwaitFindings("retention-shortened:data")
		o.expectKept("data", "last held,waiting shrunk,waiting last,manual")
		o.expectKept("wal", "last group,waiting group,waiting last,manual")
		o.do("volume backups apply-retention data", "volume backups create data")
		o.AwaitFindings("")
		o.expectKept("data", "last last,manual")
	})
}

func TestNamedBackups(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume update --backup-keep 1 data", "volume update --backup-keep 1 wal")
		o.fill("w1", "named", "data", "wal")
		o.do("volume backups create --name before-migration data")
		o.muster("volume backups create --name before-migration wal", 1, "already has a backup before-migration")
		o.muster("volume backups create --name cafe data", 2, "could be the start of an ID")
		for range 3 {
			o.fill("w1", "later", "data", "wal")
			o.do("volume backups create data", "swarm backup schedule run")
		}
		o.expectKept("data", "last named last,manual")
		o.muster("__complete volume backups restore data bef", 0, "before-migration\n")
		o.do("volume backups restore --force data before-migration")
		o.expectDB("w1", "named")
		o.awaitBackups("data")
		o.muster("volume backups rm --former data", 0, "backup before-migration is named or held")
		o.expectKept("data", "named,replaced last")
		o.do("volume backups rm data before-migration")
		o.expectKept("data", "last")
	})
}

func TestRetentionDuringAnUpgrade(t *testing.T) {
	withData(t, 1, func(v volumeOperator) {
		o := &restoreOperator{v, "m1"}
		o.StopGracefully(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Fourth)
		o.Restart(o.Nodes["m1"])
		o.AwaitSessions(time.Minute, "w1", "w2")
		scenario.WithBackupKey(o.Cluster)
		o.createDB()
		o.fill("w1", "saved", "data")
		set := "swarm backup schedule set --volumes -R key.pub " + filepath.Join(o.WorkDir, "bucket")
		o.muster(set+" --keep-rules daily=7", 1, "retention rules")
		o.do(set + " --keep 1")
		o.muster("volume backups create --name first data", 1, "a named backup")
		o.fill("w1", "", "data")
		o.muster("volume backups create data", 0, "may have lost data")
		o.expectKept("data", "held,last shrunk,last,manual")
		o.muster("volume backups accept data", 1, "accepting a smaller backup")
	})
}
