package schedules

import (
	"slices"
	"time"

	nodepb "github.com/muster/muster/proto/node/v1"
)

var retentionActions = []action{
	{"a year passes", 1, func(o *operator) bool { return o.allOnline() && homeIsOnline(o) }, (*operator).passYear},
	{"name a backup", 1, homeIsOnline, (*operator).nameBackup},
}

// passYear checks that a monthly rule keeps a backup of each month that has one, besides any manual backups.
func (o *operator) passYear() {
	o.must("volume update --backup-keep last=%d,monthly=24 data", keptBackups)
	month := func(b *nodepb.RepositoryBackup) string { return b.GetAt().AsTime().Format("2006-01") }
	var months []string
	for end := time.Now().AddDate(1, 0, 0); time.Now().Before(end) && !o.failed(); {
		o.passMonths()
		o.backUpRepeatedly()
		o.report(o.listBackups())
		months = append(months, month(o.data.backups[len(o.data.backups)-1]))
	}
	for _, want := range months {
		if !slices.ContainsFunc(o.data.backups, func(b *nodepb.RepositoryBackup) bool { return month(b) == want }) {
			o.report(violation(errRowsLost, "no backup of %s is left", want))
		}
	}
	o.must("volume update --backup-keep default data")
	o.must("volume backups apply-retention data")
}

// nameBackup checks that a named backup outlasts the retention.
func (o *operator) nameBackup() {
	o.data.names++
	o.must("volume backups create --name kept-%d data", o.data.names)
	o.report(o.listBackups())
	named := o.data.backups[len(o.data.backups)-1]
	for range keptBackups + 1 {
		o.must("volume backups create data")
	}
	o.report(o.listBackups())
	if !slices.ContainsFunc(o.data.backups, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == named.GetId() }) {
		o.report(violation(errRowsLost, "the named backup %.8s has expired", named.GetId()))
	}
}

// expectDrop checks that a finding reports an empty backup of a copy that had rows.
func (o *operator) expectDrop() {
	o.report(o.listBackups())
	hadRows := func(b *nodepb.RepositoryBackup) bool { return !o.data.former[b.GetId()] && b.GetSizeBytes() > 0 }
	if isEmptied(o) && slices.ContainsFunc(o.data.backups, hadRows) {
		o.await(func() error { return o.expectFinding("data", "volume-backup-shrunk") })
	}
}

// acceptLoss ends the findings about a database that has started over, and gives it a new backup to fall back on.
func (o *operator) acceptLoss() {
	if o.data.emptied {
		o.must("volume backups create data")
		o.must("volume backups accept data wal")
		o.data.emptied = false
	}
}
