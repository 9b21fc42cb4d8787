package schedules

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/volume/scratch"
	nodepb "github.com/muster/muster/proto/node/v1"
)

var backupTestActions = []action{
	{"test a backup", 4, func(o *operator) bool { return o.databaseCanRun() && o.allOnline() }, (*operator).testBackup},
}

// testBackup tests a new backup, which must pass unless the volumes are empty. The other rules check that the test has
// not touched the database.
func (o *operator) testBackup() {
	if !o.must("volume backups create data") {
		return
	}
	out := o.risk(10*time.Second, "volume backups test -q data")
	switch failed := strings.Contains(out.Err, "failed its test"); {
	case isEmptied(o) && (out.Status == 0 || !failed && !o.interrupted):
		o.report(violation(errNotDone, "an empty backup has not failed its test: %s", out.Err))
	case !isEmptied(o) && failed:
		o.report(violation(errFalseFinding, "a good backup has failed its test: %s", out.Err))
	case !isEmptied(o) && o.succeeded(out):
		o.checkPassedBackupStays()
	}
	o.await(o.checkNoScratch)
}

func (o *operator) checkPassedBackupStays() {
	view, err := o.inspect("data")
	o.report(err)
	o.backUpRepeatedly()
	o.report(o.listBackups())
	passed := view.GetBackupTest().GetPassed().GetBackupIds()["data"]
	if !slices.ContainsFunc(o.data.backups, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == passed }) {
		o.report(violation(errRowsLost, "backup %.8s has passed its test, and is not listed", passed))
	}
}

func (o *operator) checkNoScratch() error {
	for _, h := range o.hosts().where((*host).isOnline) {
		ids := h.Runtime.Running()
		copies, _ := os.ReadDir(filepath.Dir(cluster.VolumeDir(h.Node, ".tasks")))
		for _, c := range copies {
			ids = append(ids, c.Name())
		}
		if slices.ContainsFunc(ids, scratch.IsTask) {
			return violation(errNotDone, "a backup test has left its task or copy on %s", h.Name)
		}
	}
	return nil
}
