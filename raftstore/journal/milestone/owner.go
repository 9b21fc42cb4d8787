package milestone

import (
	"slices"

	"github.com/muster/muster/internal/finding/record"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// HasNewOwner reports whether the host or the volume of a finding's event has passed to another stack. A host outside
// stacks belongs to its service.
func HasNewOwner(st *state.State, e *eventspb.Event) bool {
	f, owner := record.Finding(e), e.GetLabels()[stack.Label]
	switch f.GetSubject().GetKind() {
	case clusterpb.FindingSubject_KIND_ROUTE:
		routes := RoutesOf(st, f)
		return len(routes) > 0 && !slices.ContainsFunc(routes, func(r *clusterpb.HostRoute) bool {
			svc, exists := st.Service(r.GetOwnerId())
			if !exists { // a balancer
				return r.GetStack() == owner
			}
			return stack.Of(svc.GetSpec()) == owner && (owner != "" || svc.GetId() == e.GetServiceId())
		})
	case clusterpb.FindingSubject_KIND_VOLUME:
		labels := VolumeLabels(st, f.GetSubject().GetId())
		return len(labels) > 0 && labels[stack.Label] != owner
	default:
		return false
	}
}

// VolumeLabels also finds the labels of a volume that has no record, or of which only backups are left.
func VolumeLabels(st *state.State, name string) map[string]string {
	if v, ok := st.Volume(name); ok {
		return v.GetSpec().GetLabels()
	}
	if holders := state.VolumeHolders(st, name); len(holders) > 0 {
		return volume.On(holders[0], name).GetSpec().GetLabels()
	}
	if set, _ := state.BackupSet(st, name); len(set.GetSeries()) > 0 {
		return set.GetSeries()[0].GetLabels()
	}
	return nil
}
