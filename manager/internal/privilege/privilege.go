// Package privilege finds the admin-only settings of a task spec, including those of the objects that the spec refers to.
// Each function returns a description of one setting, or "". See manager/authz/DESIGN.md.
package privilege

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/volume/restrict"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// Of is like [access.TaskPrivilege], but also checks the networks, volumes and secrets that the spec refers to.
func Of(st *state.State, service string, t *clusterpb.TaskSpec) string {
	required := cmp.Or(access.TaskPrivilege(t), MountedCredential(st, t))
	for _, a := range t.GetNetworks() {
		n, _ := st.NetworkByName(a.GetNetwork())
		required = cmp.Or(required, access.NetworkPrivilege(n.GetSpec()))
	}
	for _, v := range claims.Volumes(service, t) {
		required = cmp.Or(required, access.VolumePrivilege(v))
		for _, name := range matchingVolumes(st, v.GetName()) {
			required = cmp.Or(required, OfVolume(st, name))
		}
	}
	return required
}

// OfVolume checks every copy of a volume, because nodes may have created it with different options. It also checks the
// successor, which a waiting task will mount.
func OfVolume(st *state.State, name string) string {
	v, defined := st.Volume(name)
	required := cmp.Or(access.VolumePrivilege(v.GetSpec()), access.VolumePrivilege(v.GetSuccessor().GetSpec()))
	r, recorded := state.VolumeRestriction(st, name)
	isReleased := defined && recorded && len(r.GetWriters()) == 0
	for _, n := range state.VolumeHolders(st, name) {
		created := volume.On(n, name).GetSpec()
		if isReleased { // a copy keeps the labels that it was created with
			created = &clusterpb.VolumeSpec{Labels: maps.Clone(created.GetLabels()), Options: created.GetOptions()}
			delete(created.GetLabels(), restrict.AdminLabel)
		}
		required = cmp.Or(required, access.VolumePrivilege(created))
	}
	return required
}

// matchingVolumes returns the names that a name or a pattern of [claims.Volumes] can resolve to now.
func matchingVolumes(st *state.State, pattern string) []string {
	switch {
	case pattern == "":
		return nil
	case !strings.HasSuffix(pattern, "*"):
		return []string{pattern}
	}
	var names []string
	add := func(name string) {
		if claims.Overlap(pattern, name) {
			names = append(names, name)
		}
	}
	for v := range st.Volumes() {
		add(v.GetId())
	}
	for n := range st.Nodes() {
		for _, v := range n.GetVolumes() {
			add(v.GetSpec().GetName())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
