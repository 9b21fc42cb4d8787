package trafficcheck

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
)

// propagation is how long the nodes may take to send connections to a task that has begun to serve.
const propagation = time.Second

// period is a span of time. The zero value is empty.
type period struct{ start, end time.Time }

// gap is the period in which a rollout keeps a service from serving, so that errors are no evidence against any version.
type gap struct {
	period
	// isOpen is set while the gap lasts. Its end is then the current time.
	isOpen bool
}

// gapOf returns the gap of a service's last rollout. A service without data is back once any task serves. A service with data
// needs all of its tasks, because the members of a database have roles. A failed version counts until it is withdrawn or
// rolled back. If there was no gap, the result ends before it starts.
func (d deploy) gapOf(svc *clusterpb.Service) gap {
	u := svc.GetUpdate()
	var serving []time.Time
	for _, t := range d.tasksOf(svc) {
		if n, _ := d.st.Node(t.GetNodeId()); lifecycle.TakesConnections(t, n) {
			serving = append(serving, guard.ServingSince(t))
		}
	}
	g, needed := gap{period: period{start: firstSlotStart(u)}}, 1
	if guard.MayMigrate(svc) {
		needed = max(1, int(u.GetSlots()))
	}
	isUndoing := u.GetAutomaticRollback() && rollout.IsUnderWay(u.GetState())
	isReplacing := rollout.IsUnderWay(u.GetState()) && !g.start.IsZero() && !svc.GetPausedToZero()
	switch {
	case isUndoing, isReplacing && len(serving) < needed:
		g.end, g.isOpen = d.now, true
	case u.GetAutomaticRollback():
		g.end = u.GetCompletedAt().AsTime()
	case rollout.HasFailed(u):
		for _, e := range u.GetProgress() {
			g.end = later(g.end, e.GetDoneAt().AsTime())
		}
	case !g.start.IsZero() && len(serving) > 0:
		slices.SortFunc(serving, time.Time.Compare)
		g.end = serving[min(needed, len(serving))-1]
	}
	return g
}

// lastGap returns the gap that ends last.
func lastGap(gaps []gap) (last gap) {
	for _, g := range gaps {
		if g.isOpen || !last.isOpen && g.end.After(last.end) {
			last = g
		}
	}
	return last
}

// migration returns the period of the jobs that have run since the rollout was requested, except on a schedule.
func (d deploy) migration() (p period) {
	for _, other := range d.neighbors {
		run := job.Current(other.GetJob())
		hasEnded := run.GetStartedAt() != nil && run.GetEndedAt().AsTime().After(d.svc.GetUpdate().GetStartedAt().AsTime())
		if hasEnded && !job.IsScheduled(other.GetSpec()) {
			p = period{earlier(p.start, run.GetStartedAt().AsTime()), later(p.end, run.GetEndedAt().AsTime())}
		}
	}
	return p
}

// hasMovedPort reports whether a service's new task listens on another port instead of one that its predecessor had open.
func (d deploy) hasMovedPort(svc *clusterpb.Service) bool {
	return slices.ContainsFunc(d.tasksOf(svc), func(t *clusterpb.Task) bool {
		open, inherited := listening.Open(t), listening.Inherited(t)
		hasMoved := len(listening.Without(open, inherited)) > 0 && len(listening.Without(inherited, open)) > 0
		return hasMoved && t.GetSpecVersion() == svc.GetSpecVersion()
	})
}

// matchedAt returns since when only the new versions of the service and of the other changed servers run. Until then, a client
// may use another version's port or paths. It is the zero time if no other server changes.
func (d deploy) matchedAt() time.Time {
	if len(d.servers()) == 0 {
		return time.Time{}
	}
	return d.replacedAt(append(slices.Clip(d.servers()), d.svc))
}

// neighborGap is like gapOf, but also lasts while a service without a route listens on its former port in some slots.
func (d deploy) neighborGap(svc *clusterpb.Service) gap {
	g := d.gapOf(svc)
	if g.isOpen || routeName(svc) != "" || !d.hasMovedPort(svc) {
		return g
	}
	replacedAt := d.replacedAt([]*clusterpb.Service{svc})
	g.end, g.isOpen = later(g.end, replacedAt), replacedAt.Equal(d.now)
	return g
}

// replacedAt returns when the rollouts of some services stopped their last outgoing task, or now if one is left.
func (d deploy) replacedAt(services []*clusterpb.Service) (last time.Time) {
	for _, svc := range services {
		for _, t := range d.tasksOf(svc) {
			switch {
			case t.GetSpecVersion() == svc.GetSpecVersion():
			case !lifecycle.Wanted(t):
				last = later(last, t.GetDesiredAt().AsTime())
			case rollout.IsUnderWay(svc.GetUpdate().GetState()):
				return d.now
			}
		}
	}
	return last
}

// during returns the responses to the requests that began in a period.
func during(responses []response, p period, now time.Time) []response {
	return without(responses, func(r response) bool { return !p.contains(now.Add(-r.age)) })
}

// outside returns the responses to the requests that began outside a period.
func outside(responses []response, p period, now time.Time) []response {
	return without(responses, func(r response) bool { return p.contains(now.Add(-r.age)) })
}

func (p period) contains(at time.Time) bool { return !at.Before(p.start) && !at.After(p.end) }
