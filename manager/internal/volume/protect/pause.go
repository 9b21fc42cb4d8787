package protect

import (
	"fmt"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// maxNamedNodes limits how many nodes a warning names.
const maxNamedNodes = 5

// PauseWarning describes the long pauses of a volume with backups or a standby, or returns "". A volume without a copy may
// be created on any node.
func PauseWarning(st *state.State, name string, p *clusterpb.VolumeProtection) string {
	if p.GetBackupSchedule() == "" && p.GetStandby() == "" {
		return ""
	}
	return pauseWarning(st, func(n *clusterpb.Node) bool {
		return volume.On(n, name) != nil || len(state.VolumeHolders(st, name)) == 0
	})
}

// ScheduleWarnings describes the long pauses that the cluster's backups of all volumes cause.
func ScheduleWarnings(st *state.State) []string {
	if !st.Cluster().GetBackups().GetSpec().GetVolumes() {
		return nil
	}
	return nonNil(pauseWarning(st, func(*clusterpb.Node) bool { return true }))
}

func pauseWarning(st *state.State, affected func(*clusterpb.Node) bool) string {
	var names []string
	for n := range st.Nodes() {
		if n.GetDescription().GetComparesVolumes() && affected(n) {
			names = append(names, lifecycle.NodeName(n))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("on node %s, each backup and standby round reads the entire volume while its writers are frozen, "+
		"and fails if that exceeds --max-pause: put the state directory on ext4, XFS or Btrfs", text.List(names, maxNamedNodes))
}
