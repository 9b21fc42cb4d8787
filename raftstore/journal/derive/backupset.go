package derive

import (
	"slices"
	"strconv"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/raftstore/state"
)

// backupSetEvents adds an event for each stored backup, and for the first of consecutive failures.
func backupSetEvents(d *diff, old, now *clusterpb.BackupSet) {
	s := subject{kind: event.Image, id: state.ImageBackups, name: state.ImageBackups}
	addFailure := func(action string, was, is *clusterpb.BackupStatus) {
		if was.GetFailures() == 0 && is.GetFailures() > 0 {
			d.add(s, action+": failed", is.GetLastFailure().GetErr(), nil)
		}
	}
	for _, series := range now.GetSeries() {
		if now.GetName() != state.ImageBackups {
			s = volumeSubject(&clusterpb.VolumeSpec{Name: now.GetName(), Labels: series.GetLabels()})
		}
		var was *clusterpb.BackupStatus
		if i := slices.IndexFunc(old.GetSeries(), func(o *clusterpb.BackupSeries) bool { return o.GetId() == series.GetId() }); i >= 0 {
			was = old.GetSeries()[i].GetStatus()
		}
		addFailure("backup", was, series.GetStatus())
		if a := series.GetStatus().GetLastSuccess(); a.GetName() != "" && a.GetName() != was.GetLastSuccess().GetName() {
			d.add(s, "backup: stored", "", attributes{"backup": a.GetName(), "on": a.GetHostname(), "size": strconv.FormatInt(a.GetSizeBytes(), 10)})
		}
	}
	if added := len(now.GetImages()) - len(old.GetImages()); added > 0 {
		d.add(s, "backup: stored", "", attributes{"images": strconv.Itoa(added)})
	}
	addFailure("backup-check", old.GetCheck(), now.GetCheck())
	addFailure("backup-cleanup", old.GetCleanup(), now.GetCleanup())
}
