package volume

import (
	"context"
	"fmt"
	"slices"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/restrict"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/manager/internal/volume/restriction"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func requestsRelease(r *controlpb.UpdateVolumeRequest) bool {
	return slices.Contains(r.GetRemoveLabels(), restrict.AdminLabel) && !restrict.IsAdminOnly(r.GetAddLabels())
}

// releases reports whether an update ends the restriction of a volume.
func releases(st *state.State, r *controlpb.UpdateVolumeRequest) bool {
	if !requestsRelease(r) || !feature.VolumeRestrictions.In(st.Cluster()) {
		return false
	}
	return restriction.HasLabel(st, r.GetName()) || len(restriction.Writers(st, r.GetName())) > 0
}

// releaseWarnings names the services that keep a volume restricted after its release.
func releaseWarnings(st *state.State, r *controlpb.UpdateVolumeRequest) (warnings []string) {
	if !requestsRelease(r) {
		return nil
	}
	remedy := "remove the service or its mount, and repeat this command"
	if !feature.VolumeRestrictions.In(st.Cluster()) {
		remedy = `run "muster swarm upgrade --finalize", and repeat this command`
	}
	for _, w := range restriction.Writers(st, r.GetName()) {
		warnings = append(warnings, fmt.Sprintf("volume %s is still restricted by service %s: %s", r.GetName(), w.GetService(), remedy))
	}
	return slices.Compact(warnings)
}

// defineRestrictedCopies defines the new volumes that get the snapshots of restricted ones, before a node creates them. The
// definitions have the label that restricts a copy. undo removes them.
func (s *Server) defineRestrictedCopies(ctx context.Context, st *state.State, r *nodepb.RestoreVolumeSnapshotRequest) (undo func(), _ error) {
	var creations, removals []*raftpb.Change
	for i, target := range r.GetTargets() {
		source := r.GetVolumes()[i]
		switch {
		case !restriction.NeedsAdmin(st, source) || restriction.NeedsAdmin(st, target) && Named(st, target) != nil:
			continue
		case Named(st, target) != nil:
			return nil, errtext.Preconditionf(`only admins may read volume %s, but other users may read %s: choose a new name, or first run "muster volume update --label-add %s=true %[2]s"`,
				source, target, restrict.AdminLabel)
		}
		definition := policy.CopySpec(Named(st, source).GetSpec(), target)
		definition.Labels[restrict.AdminLabel] = "true"
		creation := state.CreateVolume(definition, nil)
		if err := admit.Unattended(st, creation); err != nil {
			return nil, err
		}
		creations = append(creations, creation)
		removals = append(removals, state.RemoveVolume(target))
	}
	if len(creations) == 0 {
		return func() {}, nil
	}
	// The proposals have no request ID, because a stored ID marks an ordered restore.
	_, err := s.Store.ProposeRequest(ctx, state.Request{}, creations...)
	return func() {
		_, _ = s.Store.ProposeRequest(context.WithoutCancel(ctx), state.Request{}, removals...) // on failure, an empty volume remains
	}, err
}
