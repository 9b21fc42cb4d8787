package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/internal/volume/copies"
	"github.com/muster/muster/manager/internal/volume/failover"
	"github.com/muster/muster/manager/internal/volume/standby"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// volumeRemedies returns the commands that unblock the task being diagnosed, and the other tasks whose volume is
// lost. If the remedies for the given cause remove a node from the cluster, volumeRemedies also explains how that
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
	if causes.Explain(cause).Verdict != verdictOK {
		names = append(names, c.lostVolumes()...)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, name := range names[:min(len(names), maxListed)] {
		lines = append(lines, c.copyRemedies(name)...)
	}
	for i, line := range lines {
		lines[i] = oneLine(line)
	}
	return lines
}

// lostVolumes returns the sorted names of the volumes that bind the service's tasks to a lost node. A task may still be
// assigned there: a StatefulSet's pod is not replaced while its node is down.
func (c *Case) lostVolumes() (names []string) {
	if c.service == nil {
		return nil
	}
	for t := range spec.NextTasks(c.service, c.state.TasksOf(c.service.GetId()), c.state.Nodes()) {
		for _, name := range spec.VolumesOf(t, nil) {
			if v, _ := c.state.Volume(name); (len(volume.Missing(v)) > 0 || spec.FollowsVolume(c.service, t, name, v)) && copies.Lost(c.state, name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (c *Case) copyRemedies(name string) (lines []string) {
	candidates, lost := state.VolumeCopies(c.state, name), copies.Lost(c.state, name)
	v, _ := c.state.Volume(name)
	switch {
	case volume.Restoring(v):
		lines = []string{"Follow the restore: muster backup restore --status"}
	case !state.RecordsCopies(c.state): // the task's status names the remedy
		return nil
	case len(candidates) > 1:
		lines = []string{fmt.Sprintf("Select the copy of volume %s to use; the others are kept, but not used: muster volume choose --node NODE %[1]s", name)}
	case lost:
		restore := fmt.Sprintf("If that node is permanently lost, remove it and then restore a backup: muster volume restore --node NODE %s < FILE", name)
		if _, ok := state.BackupSet(c.state, name); ok {
			restore = "If that node is permanently lost, restore the newest backup: muster backup restore --lost " + name
		}
		_, advice := standby.Survey(failover.At(c.state, c.now), []string{name}, "")
		lines = []string{
			fmt.Sprintf("The data of volume %s was last on %s. The task starts when a node reports it again, under any ID or hostname.", name, candidates[0].GetHostname()),
			cmp.Or(advice, restore),
		}
	case lifecycle.Well(state.SoleVolumeHolder(c.state, name)):
		return nil
	}
	if all := copies.List(failover.At(c.state, c.now), name, nil); len(all) > 1 {
		for _, listed := range all[:min(len(all), maxListed)] {
			lines = append(lines, fmt.Sprintf("Copy of %s: %s%s", name, listed.GetText(), detail(listed.GetCommand())))
		}
	}
	if lost && len(candidates) == 1 && !volume.Restoring(v) {
		lines = append(lines, "Or give up the data and start empty: muster volume choose --empty "+name)
	}
	return lines
}

// addCopies adds the remaining copies of lost volumes to a finding, and returns the advice for them, or "".
func addCopies(f *clusterpb.Finding, st *state.State, names []string, node string, now time.Time) string {
	summary, advice := standby.Survey(failover.At(st, now), names, node)
	if advice != "" {
		f.Cause += "; " + summary
	}
	return advice
}
