package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/manager/internal/trafficcheck"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// changedNeighbor returns the case of another service of the stack whose recent update explains the errors on this
// service's routes, or nil. An objection of the traffic check decides. Without one, the latest update does.
func (c *Case) changedNeighbor() *Case {
	var updated []*Case
	for _, svc := range append([]*clusterpb.Service{c.service}, trafficcheck.Neighbors(c.state, c.service)...) {
		if other := (&Case{state: c.state, now: c.now, service: svc}); other.wasJustUpdated() && len(svc.GetUpdate().GetProgress()) > 0 {
			updated = append(updated, other)
		}
	}
	if len(updated) == 0 {
		return nil
	}
	likeliest := slices.MaxFunc(updated, func(a, b *Case) int {
		return cmp.Or(cmp.Compare(a.objection(), b.objection()), a.updateStart().Compare(b.updateStart()))
	})
	if likeliest.service == c.service {
		return nil
	}
	return likeliest
}

// objection ranks the verdict of the traffic check on the service's update. It is 0 if the check has no objection.
func (c *Case) objection() int {
	switch {
	case guard.HasMoreErrors(c.service):
		return 2
	case guard.IsWarmingUp(c.service.GetUpdate().GetTraffic()):
		return 1
	}
	return 0
}

func (c *Case) updateStart() time.Time { return c.service.GetUpdate().GetStartedAt().AsTime() }

// describeChangedNeighbor names the update of another service that explains the errors on a route, or returns "".
func describeChangedNeighbor(st *state.State, r *clusterpb.HostRoute, now time.Time) string {
	owner, _ := st.Service(r.GetOwnerId())
	other := (&Case{state: st, now: now, service: owner}).changedNeighbor()
	if other == nil {
		return ""
	}
	name, stackName := other.service.GetSpec().GetName(), stack.Of(other.service.GetSpec())
	s, _ := state.Stack(st, stackName)
	for _, revision := range s.GetRevisions() {
		if revision.GetRollouts()[name].GetSpecVersion() == other.service.GetSpecVersion() {
			return fmt.Sprintf(", after the deploy of revision %d of stack %s changed %s", revision.GetNumber(), stackName, name)
		}
	}
	return ", after an update of " + name
}
