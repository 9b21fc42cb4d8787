package derive

import (
	"strconv"

	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// backupEvents adds events for changes to the backup schedule and for each attempt. It detects a new attempt
// by the failure count and the file name. It does not compare the attempt times, because those also change
// when the clock is set back.
func backupEvents(d *diff, s subject, old, now *clusterpb.BackupSchedule, rotated bool) {
	a := attributes{"destination": now.GetSpec().GetDestination()}
	switch {
	case now == nil && old != nil:
		d.add(s, "backup: unscheduled", "", nil)
	case now.GetVersion() != old.GetVersion() && rotated:
		d.add(s, "backup: due", "the root certificate was replaced", a)
	case now.GetVersion() != old.GetVersion():
		a["schedule"], a["keep"] = now.GetSpec().GetSchedule(), number(now.GetSpec().GetKeep())
		if rules := now.GetSpec().GetRetention(); rules != nil {
			a["keep"] = policy.FormatRetention(rules)
		}
		d.add(s, "backup: scheduled", "", a)
	case now.GetFailures() > old.GetFailures():
		a["failures"] = number(now.GetFailures())
		d.add(s, "backup: failed", now.GetLastFailure().GetErr(), a)
	case now.GetFailures() < old.GetFailures() || now.GetLastSuccess().GetName() != old.GetLastSuccess().GetName():
		a["file"], a["size"] = now.GetLastSuccess().GetName(), strconv.FormatInt(now.GetLastSuccess().GetSizeBytes(), 10)
		d.add(s, "backup: stored", "", a)
	}
}
