package trafficcheck

import (
	"time"

	"github.com/muster/muster/internal/task/guard"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// trialOf sorts the responses to a service into those of its new and its previous version.
func trialOf(st *state.State, svc *clusterpb.Service, byVersion map[uint64][]response, now time.Time) trial {
	u := svc.GetUpdate()
	t := trial{stored: u.GetTraffic(), now: now, newestStart: u.GetStartedAt().AsTime()}
	t.next, t.sinceStart = withoutNodeFaults(byVersion[svc.GetSpecVersion()]), now.Sub(u.GetStartedAt().AsTime())
	t.elapsed = min(t.sinceStart, now.Sub(u.GetResumedAt().AsTime()), now.Sub(t.stored.GetRetryAt().AsTime()))
	t.allowance = allowanceOf(svc)
	isPrevious := baselineOf(svc)
	for version, responses := range byVersion {
		if isPrevious(version) {
			t.previous = append(t.previous, responses...)
		}
	}
	for task := range st.TasksOf(svc.GetId()) {
		if n, _ := st.Node(task.GetNodeId()); !lifecycle.TakesConnections(task, n) {
			continue
		}
		t.overlapping = t.overlapping || isPrevious(task.GetSpecVersion())
		if since := guard.ServingSince(task); task.GetSpecVersion() == svc.GetSpecVersion() && since.After(t.newestStart) {
			t.newestStart = since
		}
	}
	return t
}

// baselineOf returns a predicate for the spec versions with which a rollout is compared. A new version is compared with the
// last spec that was fully rolled out. A task that a rollback or a change of placement has left alone has an older version
// of that spec. A return to an earlier version is compared with whatever serves now.
func baselineOf(svc *clusterpb.Service) func(specVersion uint64) bool {
	excluded := map[uint64]bool{svc.GetSpecVersion(): true}
	if guard.ChangeOf(svc) != guard.Return {
		last := rollout.Retreat(svc)
		for _, r := range svc.GetHistory() {
			isLast := r.GetSpecVersion() == last.GetSpecVersion() ||
				spec.SameButPlacement(r.GetSpec().GetTask(), last.GetSpec().GetTask(), r.GetImages(), last.GetImages())
			if !isLast || rollout.FellShort(svc, r.GetSpecVersion()) {
				excluded[r.GetSpecVersion()] = true
			}
		}
	}
	return func(specVersion uint64) bool { return !excluded[specVersion] }
}
