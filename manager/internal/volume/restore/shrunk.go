package restore

import (
	"fmt"

	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/raftstore/state"
)

// shrunk returns a note if a restore of a volume's newest backup would pass over a held one.
func (c catalog) shrunk(st *state.State, name string) []string {
	selected, _ := c.newest(name)
	h := retention.History{Backups: c[name].backups, Series: selected[name].GetSeries(), AllowShrink: state.VolumeProtection(st, name).GetAllowShrink()}
	set, _ := state.BackupSet(st, name)
	for _, series := range set.GetSeries() {
		if series.GetId() == h.Series {
			h.AcceptedAt = series.GetAcceptedAt().AsTime()
		}
	}
	drop := h.Drop()
	if drop == nil {
		return nil
	}
	return []string{fmt.Sprintf(`the newest backup may lack data: %s (to use that one, run "muster volume backups restore %s %.8s")`,
		retention.Describe(drop), name, drop.GetBefore().GetName())}
}
