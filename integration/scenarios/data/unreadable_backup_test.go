package data

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	nodepb "github.com/muster/muster/proto/node/v1"
)

// damageNewest makes the last backup of a volume unreadable, and returns its ID.
func (o *restoreOperator) damageNewest(name string) string {
	o.Repositories.DamageNewest("/" + name)
	return o.Repositories.Backups("/" + name)[0].GetId()
}

func TestBackupsSucceedAfterACheckFindsAnUnreadableOne(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.backUpLater("data")
		id := o.damageNewest("data")
		remedy := "snapshots/" + id + ".*put back an intact copy, or delete the file"
		o.muster("volume backups check data", 1, remedy)
		o.backUpLater("data")
		time.Sleep(time.Second)
		o.do("swarm backup schedule run")
		o.AwaitFindings("backup-check-failed:data backup-cleanup-failed:data")
		o.output("findings", 0, remedy+".*muster volume backups check data")

		o.Repositories.RemoveUnreadable("/data")
		o.do("volume backups check data")
		time.Sleep(10 * time.Minute)
		o.AwaitFindings("")
	})
}

func TestNothingOfAGroupExpiresWhileABackupIsUnreadable(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("swarm backup schedule set --volumes --keep 1 -R key.pub "+filepath.Join(o.WorkDir, "bucket"), "swarm backup schedule apply-retention")
		o.backUpLater("data")
		time.Sleep(time.Minute)
		before := slices.Concat(o.Repositories.Backups("/data"), o.Repositories.Backups("/wal"))
		id := o.damageNewest("wal")
		o.backUpLater("data")
		o.backUpLater("data")
		time.Sleep(time.Minute)
		after := slices.Concat(o.Repositories.Backups("/data"), o.Repositories.Backups("/wal"))
		for _, b := range before {
			if !slices.ContainsFunc(after, func(kept *nodepb.RepositoryBackup) bool { return kept.GetId() == b.GetId() }) {
				o.T().Errorf("backup %.8s of %s has expired", b.GetId(), b.GetVolumeSpec().GetName())
			}
		}
		o.AwaitFindings("backup-cleanup-failed:data backup-cleanup-failed:wal")
		o.output("findings", 0, "snapshots/"+id+".*No backup expires")

		o.Repositories.RemoveUnreadable("/wal")
		time.Sleep(10 * time.Minute)
		o.AwaitFindings("")
		if left := o.Repositories.Backups("/wal"); len(left) > len(before)/2 {
			o.T().Errorf("after the repair, wal still has %d backups", len(left))
		}
	})
}

func TestListingsWarnOfAnUnreadableBackup(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.backUpLater("data")
		warning := "warning: backup " + o.damageNewest("data")[:8] + " is damaged.*muster volume backups check data"
		for _, line := range []string{"volume backups ls data", "backup files data", "backup fetch -o - data rows"} {
			o.output(line, 0, warning)
		}
		o.muster("backup restore -y data", 1, "is damaged, and may be the newest")
		o.muster("backup restore -y --to copy data", 1, "is damaged, and may be the newest")
	})
}
