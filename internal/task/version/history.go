package version

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// Kind is how a service came to a version.
type Kind int

const (
	// New is a deploy of a version whose latest verdict, if it has one, is not [Passed].
	New Kind = iota
	// Return is a deploy of an earlier version that has passed, as with "kubectl rollout undo".
	Return
	// Rollback is a manual or automatic rollback.
	Rollback
)

// Verdict is the result of a version's rollouts. The latest rollout with a result decides.
type Verdict int

const (
	// Untested means that no rollout has finished.
	Untested Verdict = iota
	// Passed means that the version was rolled out to all slots.
	Passed
	// Failed means that a rollout has finished with too many failed slots.
	Failed
	// RolledBack means that a rollback has replaced the version with another one.
	RolledBack
)

// Version is a run of consecutive records that are the [Same]. It includes restarts, scaling and changes of labels.
type Version struct {
	// Records are ordered from the oldest. There is at least one.
	Records []*clusterpb.SpecRecord
	Kind    Kind
	Verdict Verdict
}

// All groups a service's history and its current spec into versions, oldest first. The last one is the current version.
// A version that was deployed again after another one appears twice.
func All(svc *clusterpb.Service) (all []Version) {
	for _, r := range append(slices.Clip(svc.GetHistory()), rollout.Present(svc)) {
		if n := len(all); n > 0 && all[n-1].isContinuedBy(r) {
			all[n-1].Records = append(all[n-1].Records, r)
		} else {
			all = append(all, Version{Records: []*clusterpb.SpecRecord{r}})
		}
	}
	for i := range all {
		all[i].Kind, all[i].Verdict = all[i].kindAfter(all[:i]), all[i].verdictIn(svc)
	}
	return all
}

// IsRestored reports whether a rollback has given a service its spec version. It reads the history, because a job has no
// rollout.
func IsRestored(svc *clusterpb.Service) bool {
	for _, r := range slices.Backward(svc.GetHistory()) {
		if r.GetSpecVersion() != svc.GetSpecVersion() {
			return r.GetOutcome() == clusterpb.SpecRecord_OUTCOME_ROLLED_BACK
		}
	}
	return false
}

// Current returns the last version of [All].
func Current(svc *clusterpb.Service) Version {
	all := All(svc)
	return all[len(all)-1]
}

// First returns the record that has introduced the version, unless the history has dropped that record.
func (v Version) First() *clusterpb.SpecRecord { return v.Records[0] }

// Last returns the version's newest record.
func (v Version) Last() *clusterpb.SpecRecord { return v.Records[len(v.Records)-1] }

// IsRestarted reports whether the version's last rollout has replaced the tasks of an earlier, complete one.
func (v Version) IsRestarted() bool {
	return slices.ContainsFunc(v.Records, func(r *clusterpb.SpecRecord) bool {
		return r.GetSpecVersion() != v.Last().GetSpecVersion() && verdictOf(r) == Passed
	})
}

func (v Version) isContinuedBy(r *clusterpb.SpecRecord) bool {
	return v.Last().GetSpecVersion() == r.GetSpecVersion() || Same(v.Last(), r)
}

// kindAfter returns the kind of a version that follows the earlier ones.
func (v Version) kindAfter(earlier []Version) Kind {
	if len(earlier) == 0 {
		return New
	}
	before := earlier[len(earlier)-1]
	if before.Verdict == RolledBack {
		return Rollback
	}
	// A Kubernetes workload returns to a pod template even if the template's Secrets and ConfigMaps have new revisions.
	hash := TemplateHash(v.First().GetSpec())
	changesTemplate := hash != TemplateHash(before.Last().GetSpec())
	isRestored := func(r *clusterpb.SpecRecord) bool {
		return changesTemplate && TemplateHash(r.GetSpec()) == hash || Same(r, v.First())
	}
	for _, other := range slices.Backward(earlier) {
		switch {
		case other.Verdict == Untested || !slices.ContainsFunc(other.Records, isRestored):
		case other.Verdict == Passed:
			return Return
		default:
			return New
		}
	}
	return New
}

// verdictIn returns the verdict of a version of svc.
func (v Version) verdictIn(svc *clusterpb.Service) Verdict {
	u := svc.GetUpdate()
	for _, r := range slices.Backward(v.Records) {
		verdict, isLastRollout := verdictOf(r), r.GetSpecVersion() == v.Last().GetSpecVersion()
		switch {
		case r.GetSpecVersion() != svc.GetSpecVersion():
		case !rollout.IsOver(u.GetState()): // the history gets the outcome only when the rollout is replaced
			verdict = Untested
		case float64(rollout.Failed(u)) > rollout.Config(svc).GetMaxFailureRatio()*float64(max(u.GetSlots(), 1)):
			verdict = Failed
		}
		if isUndoneRestart := verdict == RolledBack && !isLastRollout; verdict != Untested && !isUndoneRestart {
			return verdict
		}
	}
	return Untested
}

// IsUnfinished reports whether the rollout or the run of a past record has failed or was interrupted.
func IsUnfinished(r *clusterpb.SpecRecord) bool {
	return verdictOf(r) == Untested || verdictOf(r) == Failed
}

// verdictOf returns the result of a record's own rollout.
func verdictOf(r *clusterpb.SpecRecord) Verdict {
	switch r.GetOutcome() {
	case clusterpb.SpecRecord_OUTCOME_INTERRUPTED:
		return Untested
	case clusterpb.SpecRecord_OUTCOME_FAILED:
		return Failed
	case clusterpb.SpecRecord_OUTCOME_ROLLED_BACK:
		return RolledBack
	default:
		return Passed
	}
}
