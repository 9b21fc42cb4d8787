package release

import (
	"cmp"
	"slices"

	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// matchingRecord returns the spec of svc that belongs to the version to which another service of its deploy was rolled back.
// It skips the deploys that this rollback has skipped.
func matchingRecord(svc, failed *clusterpb.Service) *clusterpb.SpecRecord {
	restored := sinceRelease(failed)[1].First()
	since := lastVersionOf(failed, restored)
	back := cmp.Or(recordBefore(svc, leftAt(failed, restored)), recordBefore(svc, releaseVersion(svc)))
	for back.GetSpecVersion() > since && changedTogether(svc, failed, back.GetSpecVersion()) {
		earlier := recordBefore(svc, back.GetSpecVersion())
		if earlier == nil {
			break
		}
		back = earlier
	}
	return back
}

// lastVersionOf returns the spec version with which a service last had a record before its release, or that of the release.
func lastVersionOf(svc *clusterpb.Service, record *clusterpb.SpecRecord) uint64 {
	for _, r := range slices.Backward(svc.GetHistory()) {
		if r.GetSpecVersion() < releaseVersion(svc) && version.Same(r, record) {
			return r.GetSpecVersion()
		}
	}
	return releaseVersion(svc)
}

// leftAt returns the spec version with which a service left the image that a rollback has restored. That is earlier than its
// release if the deploy before it had failed too.
func leftAt(svc *clusterpb.Service, restored *clusterpb.SpecRecord) uint64 {
	at := releaseVersion(svc)
	for _, r := range slices.Backward(svc.GetHistory()) {
		switch {
		case r.GetSpecVersion() >= releaseVersion(svc):
		case imageIn(r) == imageIn(restored):
			return at
		default:
			at = r.GetSpecVersion()
		}
	}
	return releaseVersion(svc)
}

// changedTogether reports whether two services got a spec version in the same write. For a time that the history of failed
// has dropped, any rollout that fell short counts.
func changedTogether(svc, failed *clusterpb.Service, specVersion uint64) bool {
	all := records(failed)
	for i, r := range failed.GetHistory() {
		next := all[i+1]
		isBetween := r.GetSpecVersion() < specVersion && specVersion < next.GetSpecVersion()
		isDropped := isBetween && next.GetNumber() != r.GetNumber()+1
		if r.GetSpecVersion() == specVersion || isDropped && rollout.FellShort(svc, specVersion) {
			return true
		}
	}
	return false
}

// WouldBeUnmigrated reports whether a service would follow the rollback of a job to a spec that has waited for it in vain.
func WouldBeUnmigrated(svc, failed *clusterpb.Service) bool {
	if !isDeployed(svc) || !RunsAtDeploy(failed.GetSpec()) {
		return false
	}
	back, all := matchingRecord(svc, failed), records(svc)
	next := all[slices.IndexFunc(all, func(r *clusterpb.SpecRecord) bool { return r.GetSpecVersion() > back.GetSpecVersion() })]
	first := recordBefore(failed, back.GetSpecVersion()+1)
	mayHaveCompleted := func(r *clusterpb.SpecRecord) bool {
		isConcurrent := first.GetSpecVersion() <= r.GetSpecVersion() && r.GetSpecVersion() < next.GetSpecVersion()
		return isConcurrent && !version.IsUnfinished(r)
	}
	wasRolledOut := back.GetOutcome() == clusterpb.SpecRecord_OUTCOME_COMPLETED
	return first != nil && !wasRolledOut && !slices.ContainsFunc(failed.GetHistory(), mayHaveCompleted)
}
