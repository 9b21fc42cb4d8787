package schedules

import (
	"regexp"
	"slices"
	"time"

	"github.com/muster/muster/integration/cluster"
)

// restoreAndUndo restores a backup in place, and runs the printed undo, which must bring back the last acknowledged row.
func (o *operator) restoreAndUndo() {
	b, home := pick(o.rand, o.data.backups), o.db.node()
	want := o.versionsOf(b)
	var (
		last    version
		printed []string
	)
	restore := &offer{node: home}
	restore.accepts = func(v version) bool {
		if !restore.taken {
			last = o.db.head
		}
		return slices.Contains(want, v)
	}
	o.replace(restore, func() cluster.Output {
		out := o.muster("volume backups restore -q --force data %.8s", b.GetId())
		printed = regexp.MustCompile(`muster (backup restore .*before-restore\S+)`).FindStringSubmatch(out.Err)
		return out
	})
	if printed == nil {
		o.report(violation(errRowsLost, "the restore has printed no undo"))
		return
	}
	o.replace(&offer{node: home, accepts: func(v version) bool { return v == last }}, func() cluster.Output {
		return o.risk(3*time.Second, "%s --yes", printed[1])
	})
}
