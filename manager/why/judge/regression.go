package judge

import (
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/manager/internal/trafficcheck"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	whypb "github.com/muster/muster/proto/why/v1"
)

// regression returns a finding if the traffic check fails an update that has already completed.
func (c *Case) regression() []finding {
	if !trafficcheck.HasRegressed(c.service, c.now) {
		return nil
	}
	v := c.service.GetUpdate().GetTraffic()
	change := "update"
	if rollout.IsRollback(c.service.GetUpdate().GetState()) {
		change = "rollback"
	}
	requests := "requests"
	if v.GetRoute() != "" {
		requests += " to " + strings.TrimSuffix(v.GetRoute(), "/")
	}
	text := fmt.Sprintf("%s has more errors since its %s: %d of %d %s failed, before %d of %d",
		c.service.GetSpec().GetName(), change, v.GetErrors(), v.GetRequests(), requests, v.GetPreviousErrors(), v.GetPreviousRequests())
	return []finding{{cause: whypb.Cause_CAUSE_ROUTE_FAILING, text: text}}
}

// withGuardRemedies adds the ways past a guard to the remedies of a paused update or a regression.
func (c *Case) withGuardRemedies(cause whypb.Cause, remedies []string) []string {
	if cause == whypb.Cause_CAUSE_ROLLOUT_PAUSED && guard.HasPaused(c.service, c.state.TasksOf(c.service.GetId())) {
		for i, line := range remedies { // a plain resume would repeat the verdict
			remedies[i] = strings.Replace(line, "muster service resume ", "muster service resume --ignore-guards ", 1)
		}
	}
	if cause != whypb.Cause_CAUSE_ROUTE_FAILING || !trafficcheck.HasRegressed(c.service, c.now) {
		return remedies
	}
	name := c.service.GetSpec().GetName()
	if undone := rollout.Previous(c.service); undone != nil && undone.GetOutcome() == clusterpb.SpecRecord_OUTCOME_ROLLED_BACK {
		remedies = slices.Insert(remedies, 0, fmt.Sprintf("If a migration has changed the data, restore a snapshot. "+
			"Or undo the rollback: muster service rollback --to %d %s", undone.GetNumber(), name))
	}
	return append(remedies, "If the errors are intended, end the comparison: "+guard.Override(c.service))
}

// regressedUpdate returns the finding of [Case.regression], or nil.
func (l *serviceLister) regressedUpdate() *clusterpb.Finding {
	if found := l.regression(); len(found) > 0 {
		return l.entry(found[0], l.service.GetUpdate().GetCompletedAt())
	}
	return nil
}
