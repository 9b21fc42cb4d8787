package findings

import (
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/route/dashroute"
	"github.com/muster/muster/manager/internal/routes"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// handover is how long before the start of a term a success may have been, without the previous leader ending a finding.
const handover = time.Minute

// awaitsRecovery reports whether a finding is no longer listed only because its evidence has expired, or its source has
// not reported.
func (w *Watcher) awaitsRecovery(l list, f *clusterpb.Finding) bool {
	id := f.GetSubject().GetId()
	switch cause := finding.CauseOf(f.GetCode()); {
	case cause == whypb.Cause_CAUSE_ROUTE_FAILING:
		return w.awaitsSuccess(l, f)
	case cause == whypb.Cause_CAUSE_ROUTE_ORDER_FAILED: // a retry and new settings reset the count of failures
		h, _ := l.state.Host(id)
		return h.GetOrder() != nil && routes.Directory(l.state, h) != ""
	case cause == whypb.Cause_CAUSE_NOT_LISTENING && f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_SERVICE:
		return f.GetSeverity() == finding.SeverityError && staysClosed(l.state, id, l.at)
	case cause == whypb.Cause_CAUSE_CLOCK_SKEW && f.GetKey() == "":
		if check, isWorker := l.survey.clocks[id]; isWorker {
			return check.at.IsZero() || check.silent
		}
	}
	isUnreachable := func(m *quorumpb.Manager) bool { return m.GetId() == id && !m.GetReachable() }
	return f.GetKey() != finding.KeyDown && slices.ContainsFunc(l.survey.health.GetManagers(), isUnreachable)
}

// awaitsSuccess reports whether the route of a finding has not served a request since its last failure.
func (w *Watcher) awaitsSuccess(l list, f *clusterpb.Finding) bool {
	r := routeOf(l.state, f)
	if r == nil {
		return false
	}
	traffic := l.survey.routes.traffic
	if r.GetOwnerId() == dashroute.Owner && traffic.FailedAt(r).IsZero() { // the state was the only evidence
		return false
	}
	since, ok := w.failures[finding.ID(f)]
	if !ok { // an earlier leader has sent it
		since.at = slices.MaxFunc([]time.Time{f.GetStartedAt().AsTime(), w.created.Add(-handover)}, time.Time.Compare)
	}
	return !traffic.HasRecovered(l.state, r, since.at, f.GetSeverity() == finding.SeverityWarning)
}

// routeFailure is the latest evidence of a failing route.
type routeFailure struct {
	finding *clusterpb.Finding
	at      time.Time
}

// trackFailures records when each failing route last failed. The node with that evidence may stop reporting, and the
// earlier successes on the other nodes must not count as a recovery then.
func (w *Watcher) trackFailures(l list) {
	maps.DeleteFunc(w.failures, func(_ string, known routeFailure) bool { return routeOf(l.state, known.finding) == nil })
	measured := l.survey.routes
	for _, f := range l.derived {
		if finding.CauseOf(f.GetCode()) != whypb.Cause_CAUSE_ROUTE_FAILING {
			continue
		}
		r, at := routeOf(l.state, f), measured.at
		if failedAt := measured.traffic.FailedAt(r); !failedAt.IsZero() && measured.traffic.IsFailing(l.state, r, l.at) {
			at = failedAt
		}
		if at.After(w.failures[finding.ID(f)].at) {
			w.failures[finding.ID(f)] = routeFailure{f, at}
		}
	}
}

// routeOf returns the route whose name is the key of a finding, or nil.
func routeOf(st *state.State, f *clusterpb.Finding) *clusterpb.HostRoute {
	h, _ := st.Host(f.GetSubject().GetId())
	for _, r := range h.GetRoutes() {
		if f.GetKey() == spec.RouteName(r.GetRoute()) {
			return r
		}
	}
	return nil
}
