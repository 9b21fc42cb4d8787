package restore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/writer"
	"github.com/muster/muster/manager/api/lookup"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/copies"
	"github.com/muster/muster/manager/internal/volume/standby"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// checkRequest makes the checks that need no repository.
func checkRequest(st *state.State, r *controlpb.StartRestoreRequest) error {
	for _, name := range []string{r.GetName(), cmp.Or(r.GetNewName(), r.GetName())} {
		if err := spec.ValidateVolume(&clusterpb.VolumeSpec{Name: name}); err != nil {
			return err
		}
	}
	if err := checkTargets(r); err != nil {
		return err
	}
	if v := volumeapi.Named(st, r.GetNewName()); v != nil && !isPlaceholder(v) {
		return fmt.Errorf("there is already a volume %s: choose another name: %w", v.GetId(), errdefs.ErrAlreadyExists)
	}
	if r.GetIfLost() && !copies.Lost(st, r.GetName()) {
		return errtext.Preconditionf("volume %s is not lost", r.GetName())
	}
	if separate := state.VolumeCopies(st, r.GetName()); len(separate) > 1 && r.GetBackup() == "" && r.GetForeign() == nil {
		return errtext.Preconditionf(`%d nodes have a separate copy of volume %s: specify one of the backups that "muster volume backups ls %[2]s" lists`, len(separate), r.GetName())
	}
	return nil
}

// isPlaceholder reports whether a volume exists only because of a restore that failed.
func isPlaceholder(v *clusterpb.Volume) bool {
	return v.GetRestore().GetCreates() && v.GetRestore().GetPhase() == volume.RestoreFailed
}

// planRequest returns the change that starts a user's restore, and describes the data that the restore gives up.
func planRequest(st *state.State, r *controlpb.StartRestoreRequest, c catalog, restoreID string, now time.Time) (_ *raftpb.Change, losses []string, _ error) {
	if err := c.checkReadable(); err != nil && r.GetBackup() == "" {
		return nil, nil, err
	}
	set, err := c.newest(r.GetName())
	if err != nil {
		return nil, nil, err
	}
	sources := slices.Sorted(maps.Keys(set))
	var names []string
	for _, source := range sources {
		names = append(names, targetName(r, source))
	}
	target, err := targetOf(st, names, r.GetNode(), set[r.GetName()].GetHostname(), now)
	if err != nil {
		return nil, nil, err
	}
	replace := slices.ContainsFunc(names, func(name string) bool { return volume.On(target, name) != nil })
	var items []*raftpb.PutVolumeRestores_Item
	for i, name := range names {
		source, v := sources[i], volumeapi.Named(st, name)
		up, _ := holders(st, name)
		if r.GetIfLost() && len(up) > 0 {
			return nil, nil, errtext.Preconditionf("the backup also replaces volume %s, which is not lost: to restore the whole group, omit --lost", name)
		}
		item := &raftpb.PutVolumeRestores_Item{Spec: &clusterpb.VolumeSpec{Name: name}, From: v.GetRestore(), To: &clusterpb.VolumeRestore{
			Id: restoreID, Phase: volume.RestoreDownloading, Source: source, NodeId: target.GetId(),
			Live: len(up) > 0, Replace: replace, Creates: v == nil || isPlaceholder(v), IfLost: r.GetIfLost() && feature.LostRestores.In(st.Cluster()),
			AwaitsLease: !r.GetHostOff() && standby.IsLeased(st, name) && v.GetStandby().GetSource() != target.GetId(),
		}}
		c[source].assign(item.GetTo(), set[source])
		if isInPlace(r) {
			item.To.Mismatch = c.storedMismatch(st, name, set[source])
		}
		item.Foreign = c[source].foreign.GetRepository()
		from := c.originOf(st, r, source, set[source])
		if v == nil {
			item.Spec, item.Policy = from.newVolume(st)
		} else {
			err = from.checkExisting(st, v)
		}
		if err := cmp.Or(err, spec.ValidateVolume(item.GetSpec()), checkRestorable(v)); err != nil {
			return nil, nil, err
		}
		items = append(items, item)
		losses = append(losses, lossesOf(st, name, target)...)
	}
	if len(losses) > 0 { // a warning alone needs no confirmation
		losses = append(losses, volumeapi.RestartWarnings(st, names)...)
	}
	return state.PutVolumeRestores(items...), losses, volumeapi.CheckRestarts(st, names)
}

func checkRestorable(v *clusterpb.Volume) error {
	switch r := v.GetRestore(); {
	case volume.IsExternal(v.GetSpec()):
		return errtext.Preconditionf("volume %s is not stored on a node's disk: restore it under a new name with --to", v.GetId())
	case volume.Restoring(v) && (!r.GetAutomatic() || r.GetPhase() == volume.RestoreInstalling):
		return errtext.Preconditionf(`volume %s is already being restored: wait, or run "muster backup restore --cancel %[1]s"`, v.GetId())
	}
	return nil
}

// targetOf returns the node that gets the volumes. ref is the user's choice, if any. Volumes that no node has prefer
// formerHost, which took the backup: the state has no standalone containers, so the scheduler cannot place their volumes.
func targetOf(st *state.State, names []string, ref, formerHost string, now time.Time) (*clusterpb.Node, error) {
	up, _ := holders(st, names...)
	switch {
	case ref != "":
	case len(up) == 1:
		return up[0], nil
	case len(up) > 1:
		return nil, errtext.Preconditionf("several nodes have volume %s: specify one with --node", strings.Join(names, ", "))
	default:
		able, err := place(st, names, now)
		if err != nil {
			return nil, err
		}
		former := slices.IndexFunc(able, func(n *clusterpb.Node) bool { return n.GetDescription().GetHostname() == formerHost })
		return able[max(former, 0)], nil
	}
	n, err := lookup.Node(st, ref)
	if err != nil || slices.Contains(up, n) {
		return n, err
	}
	if able, objections := scheduler.PlaceVolumes(st, names, []*clusterpb.Node{n}, now); len(able) == 0 {
		return nil, errtext.Preconditionf("volume %s cannot be used on node %s", strings.Join(names, ", "), objections)
	}
	return n, nil
}

// lossesOf describes the copies of a volume that a restore to the target replaces or supersedes.
func lossesOf(st *state.State, name string, target *clusterpb.Node) (losses []string) {
	if on := volume.On(target, name); on != nil && (volume.HasData(on) || !on.GetStandalone()) {
		losses = append(losses, fmt.Sprintf("the content of volume %s on node %s is replaced", name, lifecycle.NodeName(target)))
	}
	up, down := holders(st, name)
	if slices.Contains(up, target) {
		return losses
	}
	if n, round := state.Standby(st, name); round != nil {
		losses = append(losses, fmt.Sprintf(`the standby of volume %s on node %s, which "muster volume failover" could use, is given up`, name, lifecycle.NodeName(n)))
	}
	for _, n := range slices.Concat(up, down) {
		losses = append(losses, fmt.Sprintf("the copy of volume %s on node %s, which may be newer, is kept but no longer used", name, lifecycle.NodeName(n)))
	}
	for _, n := range down {
		losses = append(losses, writer.UnreachableWarning(name, lifecycle.NodeName(n)))
	}
	return losses
}
