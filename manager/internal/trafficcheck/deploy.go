package trafficcheck

import (
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// maxRouted limits the other services of a stack whose routes are evidence.
const maxRouted = 16

// deploy is the rollout of one service, in the context of its stack.
type deploy struct {
	st  *state.State
	svc *clusterpb.Service
	// neighbors are the stack's other services. changed are those whose last rollout overlaps or follows that of svc.
	neighbors, changed []*clusterpb.Service
	// servers returns the changed services for which isServer is true, and gaps their gaps, in the same order.
	servers func() []*clusterpb.Service
	gaps    func() []gap
	// loss is the zero value unless the deploy is being judged.
	loss nodeLoss
	now  time.Time
}

func deployOf(st *state.State, svc *clusterpb.Service, now time.Time) deploy {
	d := deploy{st: st, svc: svc, neighbors: Neighbors(st, svc), now: now}
	start := svc.GetUpdate().GetStartedAt().AsTime()
	d.changed = filter(d.neighbors, func(other *clusterpb.Service) bool {
		u := other.GetUpdate()
		return rollout.IsUnderWay(u.GetState()) || !u.GetStartedAt().AsTime().Before(start) || u.GetCompletedAt().AsTime().After(start)
	})
	d.servers = sync.OnceValue(func() []*clusterpb.Service { return filter(d.changed, d.isServer) })
	d.gaps = sync.OnceValue(func() (gaps []gap) {
		for _, server := range d.servers() {
			gaps = append(gaps, d.neighborGap(server))
		}
		return gaps
	})
	return d
}

// Neighbors returns the other services of a service's stack. A Kubernetes workload has none, because a namespace often
// contains unrelated applications.
func Neighbors(st *state.State, svc *clusterpb.Service) []*clusterpb.Service {
	name := stack.Of(svc.GetSpec())
	if name == "" || kubename.Owner(svc.GetSpec().GetLabels()) != "" || !feature.StackEvidence.In(st.Cluster()) {
		return nil
	}
	return filter(state.StackServices(st, name), func(other *clusterpb.Service) bool { return other.GetId() != svc.GetId() })
}

// routed returns the neighbors whose routes are evidence for the rollout. If other servers change too, a service with a
// route answers only for that route, and a service without a listener for none.
func (d deploy) routed() []*clusterpb.Service {
	isBehindProxy := routeName(d.svc) == "" && d.isServer(d.svc)
	hasBegun := d.svc.GetUpdate().GetTraffic().GetRoute() != ""
	if !isBehindProxy && !hasBegun && slices.ContainsFunc(d.changed, d.isServer) {
		return nil
	}
	routed := filter(d.neighbors, func(other *clusterpb.Service) bool { return routeName(other) != "" && guard.ChecksTraffic(other) })
	return routed[:min(len(routed), maxRouted)]
}

// routeName returns the name of a service's first route that leads to its tasks, or "".
func routeName(svc *clusterpb.Service) string {
	for _, r := range svc.GetSpec().GetRoutes() {
		if r.GetRedirectTo() == "" {
			return spec.RouteName(r)
		}
	}
	return ""
}

// isServer reports whether requests may pass through a service. Data and dependents count as evidence, because the
// listeners of a task are not always known.
func (d deploy) isServer(svc *clusterpb.Service) bool {
	if routeName(svc) != "" || guard.MayMigrate(svc) || len(d.st.Dependents(svc.GetSpec().GetName())) > 0 {
		return true
	}
	return slices.ContainsFunc(d.tasksOf(svc), func(t *clusterpb.Task) bool { return len(listening.Open(t))+len(listening.Inherited(t)) > 0 })
}

// otherSuspects returns the names of the other services whose new version may cause the errors too. A worker with the same
// image is not another cause.
func (d deploy) otherSuspects() (names []string) {
	firstStart := d.firstStart()
	image := func(svc *clusterpb.Service) string { return pod.Main(svc.GetSpec().GetTask()).GetImage() }
	for _, other := range d.changed {
		u := other.GetUpdate()
		isProven := rollout.IsOver(u.GetState()) && u.GetCompletedAt().AsTime().Before(firstStart)
		runsNewVersion := len(u.GetProgress()) > 0 && !rollout.IsRollback(u.GetState())
		if runsNewVersion && !isProven && (d.isServer(other) || image(other) != image(d.svc)) {
			names = append(names, other.GetSpec().GetName())
		}
	}
	return names
}

// upstreamSuspects returns the names of the servers whose new version may cause the errors on the service's
// own routes. Either the errors began with their rollouts, or they have no route, have failed, and still run.
func (d deploy) upstreamSuspects(t trial) (names []string) {
	for _, other := range d.servers() {
		u := other.GetUpdate()
		hasFailed := rollout.HasFailed(u) && !rollout.IsRollback(u.GetState())
		if t.inheritsErrors || hasFailed && routeName(other) == "" {
			names = append(names, other.GetSpec().GetName())
		}
	}
	return names
}

// awaitsStatelessSuspect reports whether the service has data, and a neighbor without data may still be rolled back for the
// errors. That rollback risks nothing, and shows whether the errors were the neighbor's.
func (d deploy) awaitsStatelessSuspect() bool {
	return guard.MayMigrate(d.svc) && slices.ContainsFunc(d.changed, func(other *clusterpb.Service) bool {
		u := other.GetUpdate()
		isInDoubt := guard.IsWarmingUp(u.GetTraffic()) || pacing.IsDoubtful(u.GetTraffic())
		return isInDoubt && u.GetState() == clusterpb.UpdateStatus_STATE_UPDATING && !guard.MayMigrate(other) && guard.ChecksTraffic(other)
	})
}

// isSuperseded reports whether the errors after a completed rollout are more likely those of another server's rollout.
func (d deploy) isSuperseded() bool {
	return slices.ContainsFunc(d.servers(), func(other *clusterpb.Service) bool {
		u := other.GetUpdate()
		return !rollout.IsOver(u.GetState()) || firstSlotStart(u).After(d.svc.GetUpdate().GetCompletedAt().AsTime())
	})
}

// firstStart returns when the first task of the new version began to run. It is the zero time if none has.
func (d deploy) firstStart() (first time.Time) {
	for _, t := range d.tasksOf(d.svc) {
		if t.GetSpecVersion() == d.svc.GetSpecVersion() && t.GetRunningAt() != nil {
			first = earlier(first, t.GetRunningAt().AsTime())
		}
	}
	return first
}

// firstSlotStart returns when a rollout began to replace tasks. It is the zero time if it has not.
func firstSlotStart(u *clusterpb.UpdateStatus) (first time.Time) {
	for _, e := range u.GetProgress() {
		first = earlier(first, e.GetStartedAt().AsTime())
	}
	return first
}

func (d deploy) tasksOf(svc *clusterpb.Service) []*clusterpb.Task {
	return slices.Collect(d.st.TasksOf(svc.GetId()))
}

func filter[T comparable](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !keep(one) })
}

// earlier returns the earlier time. If a is the zero time, it returns b.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
