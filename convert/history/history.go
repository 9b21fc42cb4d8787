// Package history lists the specs of a service for display.
package history

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/convert/docker"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// Entry is a service spec and the outcome of the rollout that it started.
type Entry struct {
	*clusterpb.SpecRecord

	// State is the outcome. It is empty if the spec started no rollout. For the current spec version, it is the
	// rollout's current state.
	State swarm.UpdateState
}

// Entries returns the service's earlier specs, oldest first, followed by the current spec. The stored history does
// not include the current spec yet.
func Entries(svc *clusterpb.Service) (list []Entry) {
	for _, r := range append(slices.Clip(svc.GetHistory()), rollout.Present(svc)) {
		e := Entry{SpecRecord: r}
		switch {
		case !r.GetRolled():
		case r.GetSpecVersion() == svc.GetSpecVersion():
			e.State = docker.UpdateState(svc.GetUpdate().GetState())
		default:
			e.State = docker.Outcome(r.GetOutcome())
		}
		list = append(list, e)
	}
	return list
}
