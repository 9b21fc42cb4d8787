package update

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// briefUptime is the uptime below which a task that has crashed repeatedly counts as broken although it serves.
const briefUptime = 10 * time.Second

// isBroken reports whether an outdated task is of no use to clients now. It may recover, for example with its database.
func (p *planner) isBroken(t *clusterpb.Task) bool {
	crashLoops := t.GetCrashStreak()+t.GetAttempt() > 1 && slot.Uptime(t, p.now) < briefUptime
	isDeaf := len(listening.MissedAll(t)) > 0 && len(listening.Open(t)) == 0
	return !lifecycle.Serving(t) || crashLoops || isDeaf || slices.Contains(p.status.GetFailingVersions(), t.GetSpecVersion())
}

// hasFallback reports whether a slot has an outdated task that is still of use.
func (p *planner) hasFallback(s slot.Slot) bool {
	return slices.ContainsFunc(withoutLost(p.outdated(s), p.nodes.Node), func(t *clusterpb.Task) bool { return !p.isBroken(t) })
}

// replacesBrokenTogether reports whether the slots without a fallback start now, regardless of the parallelism. They do in
// a rollback, once a restored task works, unless the user has chosen a pace or the replicas have data. Any other rollout may
// be worse than the tasks that it replaces.
func (p *planner) replacesBrokenTogether() bool {
	hasPace := p.cfg != nil && (p.cfg.Parallelism != nil || p.cfg.GetMonitor() != nil || p.cfg.GetDelay() != nil)
	hasData := guard.MayMigrate(p.svc) || spec.IsOrdered(p.svc.GetSpec())
	if hasPace || hasData || !rollout.IsRollback(p.status.GetState()) {
		return false
	}
	return slices.ContainsFunc(p.status.GetProgress(), func(e *clusterpb.SlotUpdate) bool {
		return e.GetRunningAt() != nil && !e.GetFailed()
	})
}

// skipDrains lets the stopping tasks of a version that hangs stop without waiting for their connections, unless the user has
// chosen a drain timeout. Only a rollback lists such versions.
func (p *planner) skipDrains() {
	for _, t := range p.tasks {
		isDraining := t.GetDesired() >= lifecycle.Shutdown && t.GetStatus().GetState() == lifecycle.Running && !t.GetSkipDrain()
		hangs := slices.Contains(p.status.GetHangingVersions(), t.GetSpecVersion())
		if isDraining && hangs && pod.Main(t.GetSpec()).GetDrainTimeout() == nil {
			change := slot.Desire(t, t.GetDesired(), t.GetDesiredReason())
			change.GetSetDesired().SkipDrain = true
			p.changes = append(p.changes, change)
		}
	}
}
