package protect

import (
	"fmt"
	"maps"
	"slices"

	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// Losses describes the standbys that a write deletes and the backups that it ends. It compares the effective policies, so
// it also covers the settings of mounts and groups.
func Losses(before, after *state.State) (warnings []string) {
	old := state.VolumeProtections(before)
	if len(old) == 0 {
		return nil
	}
	next := state.VolumeProtections(after)
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if v, _ := after.Volume(name); v.GetRemoved() {
			continue
		}
		n, round := state.Standby(before, name)
		if round != nil && old[name].GetStandbyNodeId() == n.GetId() && next[name].GetStandbyNodeId() != n.GetId() {
			warnings = append(warnings, fmt.Sprintf("volume %s: this change deletes its standby on node %s", name, lifecycle.NodeName(n)))
		}
		if old[name].GetBackupSchedule() != "" && next[name].GetBackupSchedule() == "" {
			warnings = append(warnings, fmt.Sprintf("volume %s: this change stops its backups", name))
		}
	}
	return warnings
}
