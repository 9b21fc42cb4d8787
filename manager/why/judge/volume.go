package judge

import (
	"fmt"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// volumeRemedies returns the commands that unblock the task being diagnosed, if that task is waiting for a volume's
// data. If the remedies for the given cause remove a node from the cluster, volumeRemedies also explains how that
// removal affects volumes.
func (c *Case) volumeRemedies(cause whypb.Cause) (lines []string) {
	var names []string
	if t := c.followed; c.waitsForVolume {
		n, _ := c.state.Node(t.GetSlotNodeId())
		for _, name := range spec.VolumesOf(t, n) {
			if v, _ := c.state.Volume(name); len(v.GetCopies()) > 0 || spec.FollowsVolume(c.service, t, name, v) {
				names = append(names, name)
			}
		}
	}
	if cause == whypb.Cause_CAUSE_NODE_UNREACHABLE || cause == whypb.Cause_CAUSE_CERTIFICATE_EXPIRED {
		for _, p := range c.involvedNodes {
			// Do not list the volumes, because users with a scope must not learn the names of other volumes on the
			// node.
			if stored := state.DataOn(c.state, p.node); len(stored) > 0 && !lifecycle.Connected(p.node) {
				lines = append(lines, fmt.Sprintf("%s has volumes with data (muster volume ls). If it is removed or leaves, their services wait until it joins again.", lifecycle.NodeName(p.node)))
			}
		}
	}
	for _, name := range names {
		lines = slices.Concat(lines, failoverRemedy(c.state, name), copyRemedies(c.state, name))
	}
	lines = lines[:min(len(lines), maxListed)]
	for i, line := range lines {
		lines[i] = oneLine(line)
	}
	return lines
}

// failoverRemedy offers the standby of a volume whose data is unreachable.
func failoverRemedy(st *state.State, name string) []string {
	target, round := state.Standby(st, name)
	if round == nil || lifecycle.Well(state.SoleVolumeHolder(st, name)) {
		return nil
	}
	return []string{fmt.Sprintf("Continue with the standby on %s, without the writes after %s: muster volume failover %s",
		lifecycle.NodeName(target), round.GetCapturedAt().AsTime().Format(time.RFC3339), name)}
}

func copyRemedies(st *state.State, name string) []string {
	copies := state.VolumeCopies(st, name)
	unreachable := func(c *clusterpb.VolumeCopy) bool {
		n, _ := st.Node(c.GetNodeId())
		return c.GetMissing() || lifecycle.Down(n)
	}
	switch v, _ := st.Volume(name); {
	case volume.Restoring(v):
		return []string{"Follow the restore: muster volume backups restore --status"}
	case !state.RecordsCopies(st): // the task's status names the remedy
		return nil
	case len(copies) > 1:
		return []string{fmt.Sprintf("Select the copy of volume %s to use; the others are kept, but not used: muster volume choose --node NODE %[1]s", name)}
	case !slices.ContainsFunc(copies, unreachable):
		return nil
	}
	restore := fmt.Sprintf("remove it and then restore a backup: muster volume restore --node NODE %s < FILE", name)
	if _, ok := state.BackupSet(st, name); ok {
		restore = "restore the newest backup: muster volume backups restore " + name
	}
	return []string{
		fmt.Sprintf("The data of volume %s was last on %s. The task starts when a node reports it again, under any ID or hostname.", name, copies[0].GetHostname()),
		"If that node is permanently lost, " + restore,
		"Or give up the data and start empty: muster volume choose --empty " + name,
	}
}
