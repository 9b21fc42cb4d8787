// Package protect checks the backup and standby settings that a write adds to volumes and mounts. It skips unchanged
// settings, so that a removed node or schedule blocks no later write. Those cases are findings.
package protect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// Edit is a write of the labels of a volume or a mount.
type Edit struct {
	// Volume has the new labels. The name of a mount's volume may be a template.
	Volume *clusterpb.VolumeSpec
	// Old has the previous labels.
	Old map[string]string
}

func (e Edit) changed() map[string]string { return policy.Changed(e.Old, e.Volume.GetLabels()) }

// Edits returns the volumes and mounts that a change writes.
func Edits(st *state.State, c *raftpb.Change) (edits []Edit) {
	set := c.GetChangeStack()
	for _, v := range slices.Concat(nonNil(c.GetCreateVolume()), set.GetNewVolumes(), slices.Collect(maps.Values(set.GetSuccessors()))) {
		edits = append(edits, Edit{Volume: v.GetSpec()})
	}
	for _, u := range append(nonNil(c.GetUpdateVolume()), set.GetVolumes()...) {
		old := existing(st, u.GetName())
		edits = append(edits, Edit{&clusterpb.VolumeSpec{Name: u.GetName(), Labels: u.GetLabels(), Options: old.GetOptions()}, old.GetLabels()})
	}
	for _, p := range append(nonNil(c.GetPutService()), set.GetServices()...) {
		old, _ := st.Service(p.GetId())
		edits = append(edits, mountEdits(old.GetSpec(), p.GetSpec())...)
	}
	return edits
}

func nonNil[T comparable](item T) []T {
	var none T
	if item == none {
		return nil
	}
	return []T{item}
}

func mountEdits(old, next *clusterpb.ServiceSpec) (edits []Edit) {
	before, after := mountSettings(old), mountSettings(next)
	for _, m := range pod.Mounts(next.GetTask()) {
		v := m.GetVolume().GetVolume()
		if v != nil && !maps.Equal(before[v.GetName()], after[v.GetName()]) {
			edits = append(edits, Edit{v, before[v.GetName()]})
		}
	}
	return edits
}

func mountSettings(s *clusterpb.ServiceSpec) map[string]map[string]string {
	byName := make(map[string]map[string]string)
	for _, m := range pod.Mounts(s.GetTask()) {
		v := m.GetVolume().GetVolume()
		byName[v.GetName()] = policy.Settings(byName[v.GetName()], v.GetLabels())
	}
	return byName
}

// existing returns the labels and options of a volume. Both are empty if there is no such volume.
func existing(st *state.State, name string) *clusterpb.VolumeSpec {
	record, _ := st.Volume(name)
	reported := record.GetSpec()
	if holders := state.VolumeHolders(st, name); len(holders) > 0 {
		reported = volume.On(holders[0], name).GetSpec()
	}
	return &clusterpb.VolumeSpec{Name: name, Labels: cmp.Or(record.GetSpec(), reported).GetLabels(), Options: reported.GetOptions()}
}

// Check rejects invalid settings. It also rejects the creation or update of a single volume with a setting that has no
// effect in this cluster. Stacks, claims and mounts only get [Warnings] for that, so that one file fits several clusters.
// after is nil if the state machine rejects the change.
func Check(st, after *state.State, c *raftpb.Change) error {
	edits := Edits(st, c)
	for _, e := range edits {
		changed := e.changed()
		err := policy.Validate(e.Volume, changed)
		if err == nil && policy.NeedsCluster(changed) {
			err = feature.VolumeProtection.Require(st.Cluster(), "a backup or standby")
		}
		if err == nil && policy.Tested(changed) {
			err = feature.BackupTests.Require(st.Cluster(), "a backup test")
		}
		if err == nil && policy.FailsOver(changed) {
			err = feature.AutomaticFailover.Require(st.Cluster(), "an automatic failover")
		}
		if err == nil && after != nil && len(changed) > 0 && (c.GetCreateVolume() != nil || c.GetUpdateVolume() != nil) {
			err = checkEffect(st, after, e)
		}
		if err != nil {
			return fmt.Errorf("volume %s: %w", cmp.Or(e.Volume.GetName(), "without a name"), err)
		}
	}
	return checkFences(st, after, c, edits)
}

func checkEffect(st, after *state.State, e Edit) error {
	name := e.Volume.GetName()
	old, next := state.VolumeProtection(st, name), state.VolumeProtection(after, name)
	for _, problem := range next.GetProblems() {
		if !slices.Contains(old.GetProblems(), problem) {
			return errdefs.ErrFailedPrecondition.WithMessage(problem)
		}
	}
	switch standalone := volume.On(state.SoleVolumeHolder(after, name), name).GetStandalone() && len(after.VolumeUsers()[name]) == 0; {
	case policy.Tested(e.changed()) && standalone:
		return errdefs.ErrFailedPrecondition.WithMessage("a backup test needs a service, and does not start standalone containers: deploy the volume in a stack")
	case policy.FailsOver(e.changed()) && standalone:
		return errdefs.ErrFailedPrecondition.WithMessage("standalone containers cannot be fenced, and do not fail over: deploy the volume in a stack")
	case policy.FailsOver(e.changed()) && next.GetStandby() == "":
		return errdefs.ErrFailedPrecondition.WithMessage("an automatic failover needs a standby: set --standby")
	}
	record, _ := after.Volume(name)
	switch target, ok := after.Node(next.GetStandbyNodeId()); {
	case !ok || e.changed()[policy.StandbyLabel] == "":
	case state.SoleVolumeHolder(after, name).GetId() == target.GetId():
		return fmt.Errorf("its data is on node %s: choose another node for the standby: %w", next.GetStandby(), errdefs.ErrFailedPrecondition)
	case !volume.Accessible(record, target):
		return fmt.Errorf("node %s is not in its required topology: choose another node for the standby: %w", next.GetStandby(), errdefs.ErrFailedPrecondition)
	}
	return nil
}

// Warnings describes the settings of a declared volume that have no effect, and its copies that may be torn.
func Warnings(st *state.State, v *clusterpb.VolumeSpec) (warnings []string) {
	p := state.ResolveProtection(st, v, policy.Settings(v.GetLabels()))
	if pause := PauseWarning(st, v.GetName(), p); pause != "" && policy.NeedsCluster(v.GetLabels()) {
		warnings = append(warnings, fmt.Sprintf("volume %s: %s", v.GetName(), pause))
	}
	if age := policy.AgeWarning(p); age != "" {
		warnings = append(warnings, fmt.Sprintf("volume %s: %s", v.GetName(), age))
	}
	for _, problem := range append(p.GetProblems(), policy.TornCopies(p, nil, nil).Warnings()...) {
		warnings = append(warnings, fmt.Sprintf("volume %s: %s", v.GetName(), problem))
	}
	return warnings
}

// ServiceWarnings describes the new settings of a service that have no effect, and the copies that it may tear. old may
// be nil.
func ServiceWarnings(st *state.State, old, next *clusterpb.ServiceSpec) (warnings []string) {
	if policy.NeedsCluster(policy.Changed(old.GetLabels(), next.GetLabels())) {
		warnings = append(warnings, "the labels muster.backup and muster.standby have no effect on a service: put them on its volumes")
	}
	if policy.NeedsCluster(policy.Changed(containerSettings(old), containerSettings(next))) {
		warnings = append(warnings, "the labels muster.backup and muster.standby have no effect on a container: put them on its volumes")
	}
	for _, e := range mountEdits(old, next) {
		v, changed := existing(st, e.Volume.GetName()), e.changed()
		for _, key := range slices.Sorted(maps.Keys(changed)) {
			if own := v.GetLabels()[key]; own != "" && own != changed[key] {
				warnings = append(warnings, fmt.Sprintf(`volume %s: its own label %s overrides the mount's: run "muster volume update --label-rm %[2]s %[1]s"`, v.GetName(), key))
			}
		}
		v.Labels = policy.Settings(e.Volume.GetLabels(), v.GetLabels())
		warnings = append(warnings, Warnings(st, v)...)
	}
	return append(warnings, slices.DeleteFunc(tornWarnings(st, next), func(w string) bool { return slices.Contains(warnings, w) })...)
}

// containerSettings returns the volume settings among the labels of a service's containers.
func containerSettings(s *clusterpb.ServiceSpec) (settings map[string]string) {
	for _, c := range s.GetTask().GetContainers() {
		settings = policy.Settings(settings, c.GetLabels())
	}
	return settings
}

func tornWarnings(st *state.State, s *clusterpb.ServiceSpec) (warnings []string) {
	consistency := snapshothook.TaskConsistency(s.GetTask())
	written := spec.WritableVolumes(&clusterpb.Task{ServiceName: s.GetName(), ServiceLabels: s.GetLabels(), Slot: 1, Spec: s.GetTask()}, nil)
	if consistency == snapshothook.Frozen || len(written) == 0 {
		return nil
	}
	protections := state.VolumeProtections(st)
	for _, name := range written {
		p := cmp.Or(protections[name], new(clusterpb.VolumeProtection))
		p.Consistency = consistency // the state of a dry run lacks the spec
		for _, warning := range policy.TornCopies(p, nil, nil).Warnings() {
			warnings = append(warnings, fmt.Sprintf("volume %s: %s", name, warning))
		}
	}
	return warnings
}
