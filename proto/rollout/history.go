package rollout

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
)

// MaxHistory is how many earlier specs a service keeps.
const MaxHistory = 10

// Outcome is the result of a past rollout. It is recorded when another spec replaces the rollout's spec.
type Outcome = clusterpb.SpecRecord_Outcome

const (
	noOutcome      = clusterpb.SpecRecord_OUTCOME_UNSPECIFIED
	rolledOut      = clusterpb.SpecRecord_OUTCOME_COMPLETED
	rolledBack     = clusterpb.SpecRecord_OUTCOME_ROLLBACK_COMPLETED
	wasInterrupted = clusterpb.SpecRecord_OUTCOME_INTERRUPTED
	wasRolledBack  = clusterpb.SpecRecord_OUTCOME_ROLLED_BACK
	hasFailed      = clusterpb.SpecRecord_OUTCOME_FAILED
)

// Present returns a record for the service's current spec. The spec is not copied.
func Present(svc *clusterpb.Service) *clusterpb.SpecRecord {
	r := &clusterpb.SpecRecord{
		Number:      1,
		Spec:        svc.GetSpec(),
		Images:      svc.GetImages(),
		Restarts:    svc.GetRestarts(),
		Files:       svc.GetFiles(),
		DockerForm:  svc.GetDockerForm(),
		SpecVersion: svc.GetSpecVersion(),
		CreatedAt:   svc.GetUpdatedAt(),
	}
	samePort := func(a, b *clusterpb.Port) bool { return proto.Equal(a, b) }
	if !slices.EqualFunc(svc.GetPorts(), svc.GetSpec().GetPorts(), samePort) {
		r.Ports = svc.GetPorts()
	}
	if n := len(svc.GetHistory()); n > 0 {
		last := svc.GetHistory()[n-1]
		r.Number, r.Rolled = last.GetNumber()+1, last.GetSpecVersion() != svc.GetSpecVersion()
	}
	return r
}

// Previous returns the spec from before the service's last change, which is Docker's PreviousSpec. It
// returns nil if there is none. It also returns nil after an automatic rollback, because the previous
// spec is then the one that failed.
func Previous(svc *clusterpb.Service) *clusterpb.SpecRecord {
	history := svc.GetHistory()
	if len(history) == 0 {
		return nil
	}
	last := history[len(history)-1]
	if last.GetSpecVersion() != svc.GetSpecVersion() && rollbackCause(svc.GetUpdate()) != "" {
		return nil
	}
	return last
}

// Ports returns the ports that the record's tasks had, including automatically allocated numbers.
func Ports(r *clusterpb.SpecRecord) []*clusterpb.Port {
	if len(r.GetPorts()) > 0 {
		return r.GetPorts()
	}
	return r.GetSpec().GetPorts()
}

// Record returns the new history for a service that changes to specVersion. It appends the service's current spec to a
// copy of the history. If the spec version changes, the current rollout ends, and its outcome is stored in all records
// with the old spec version. The "rollback" argument is true if the change is a rollback.
func Record(old *clusterpb.Service, specVersion uint64, rollback bool) []*clusterpb.SpecRecord {
	history := append(slices.Clone(old.GetHistory()), Present(old))
	if specVersion != old.GetSpecVersion() {
		for i, r := range history {
			if r.GetSpecVersion() == old.GetSpecVersion() {
				history[i] = proto.CloneOf(r)
				history[i].Outcome = outcome(old, rollback)
			}
		}
	}
	return trim(history, specVersion)
}

// outcome returns the result to record for the service's current rollout when another spec replaces it. The "rollback"
// argument is true if the new spec is a rollback. A job's runs stand for its rollout, so that no rollback returns to a
// version that never completed, and starts the code that was waiting for it.
func outcome(svc *clusterpb.Service, rollback bool) Outcome {
	u, isIncompleteJob := svc.GetUpdate(), svc.GetJob().GetIncompleteSince() != 0
	switch {
	case rollback:
		return wasRolledBack
	case isIncompleteJob && job.Current(svc.GetJob()).GetState() == job.Failed:
		return hasFailed
	case isIncompleteJob:
		return wasInterrupted
	case HasNone(u.GetState()):
		return noOutcome
	case !IsOver(u.GetState()):
		return wasInterrupted
	case float64(Failed(u)) > Config(svc).GetMaxFailureRatio()*float64(max(u.GetSlots(), 1)):
		return hasFailed
	case IsRollback(u.GetState()):
		return rolledBack
	}
	return rolledOut
}

// isFullyRolledOut reports whether a record's spec was rolled out to all slots.
func isFullyRolledOut(r *clusterpb.SpecRecord) bool {
	is := r.GetOutcome()
	return is == noOutcome || is == rolledOut || is == rolledBack
}

// FellShort reports whether the rollout to specVersion is paused, or ended without reaching all
// slots. It is false for a rollout that is no longer in the history. For a job, only a rollback counts, because a restart
// may have completed the run.
func FellShort(svc *clusterpb.Service, specVersion uint64) bool {
	if svc.GetSpecVersion() == specVersion {
		return IsPaused(svc.GetUpdate().GetState())
	}
	return slices.ContainsFunc(svc.GetHistory(), func(r *clusterpb.SpecRecord) bool {
		isIncomplete := r.GetOutcome() == wasRolledBack || svc.GetJob() == nil && !isFullyRolledOut(r)
		return r.GetSpecVersion() == specVersion && isIncomplete
	})
}

// trim drops the oldest record if there are too many. If that record is the rollback target for specVersion, trim
// drops the second oldest instead. A rollback to the last working spec must stay possible, even after ten scale
// operations during an update or after ten failing specs.
func trim(history []*clusterpb.SpecRecord, specVersion uint64) []*clusterpb.SpecRecord {
	if len(history) <= MaxHistory {
		return history
	}
	drop := 0
	if history[0] == rollbackTarget(history, specVersion) {
		drop = 1
	}
	return slices.Delete(slices.Clone(history), drop, drop+1)
}

// rollbackTarget returns the record that a rollback from specVersion restores. It considers only records with a
// different spec version, and prefers the newest that was completely rolled out. If none of them was completely rolled
// out, it returns the newest of them. It returns nil if no record has a different spec version.
func rollbackTarget(history []*clusterpb.SpecRecord, specVersion uint64) (found *clusterpb.SpecRecord) {
	for _, r := range slices.Backward(history) {
		switch {
		case r.GetSpecVersion() == specVersion:
		case isFullyRolledOut(r):
			return r
		case found == nil:
			found = r
		}
	}
	return found
}

// Earlier returns the record with the given number or, if the number is 0, the record that Retreat finds. Unlike a manual
// rollback, it does not skip restarts. The number is required if the service was just rolled back, manually or
// automatically. Otherwise a second rollback could return to the abandoned spec or go back further than intended.
//
// The error is errdefs.ErrFailedPrecondition if the number is the current spec's, or if the number is 0 and no target
// can be chosen. It is ErrNotFound for any other number that is not in the history.
func Earlier(svc *clusterpb.Service, number uint64) (*clusterpb.SpecRecord, error) {
	history, name := svc.GetHistory(), svc.GetSpec().GetName()
	if number == 0 {
		return previous(svc)
	}
	for _, h := range history {
		if h.GetNumber() == number {
			return h, nil
		}
	}
	switch present := Present(svc).GetNumber(); {
	case number == present:
		return nil, fmt.Errorf("service %s is already at spec number %d: %w", name, number, errdefs.ErrFailedPrecondition)
	case len(history) == 0:
		return nil, fmt.Errorf("service %s has no spec number %d: its history has no earlier spec: %w", name, number, errdefs.ErrNotFound)
	}
	return nil, fmt.Errorf("service %s has no spec number %d: its history contains %d to %d: %w",
		name, number, history[0].GetNumber(), history[len(history)-1].GetNumber(), errdefs.ErrNotFound)
}

// previous returns the rollback target for a request that specifies no number.
func previous(svc *clusterpb.Service) (*clusterpb.SpecRecord, error) {
	history, name := svc.GetHistory(), svc.GetSpec().GetName()
	if len(history) == 0 {
		return nil, fmt.Errorf("service %s has no earlier spec to roll back to: %w", name, errdefs.ErrFailedPrecondition)
	}
	first, last := history[0].GetNumber(), history[len(history)-1].GetNumber()
	if IsRollback(svc.GetUpdate().GetState()) {
		return nil, fmt.Errorf("service %s was just rolled back: specify the target spec with --to N, where N is from %d to %d: %w", name, first, last, errdefs.ErrFailedPrecondition)
	}
	back := Retreat(svc)
	if back == nil {
		return nil, fmt.Errorf("service %s has no earlier spec with different tasks; to undo a change that replaced no tasks, specify the target spec with --to N, where N is from %d to %d: %w",
			name, first, last, errdefs.ErrFailedPrecondition)
	}
	if r := routeopt.LostLogin(svc.GetSpec().GetRoutes(), back.GetSpec().GetRoutes()); r != nil {
		return nil, fmt.Errorf("a rollback of service %s would remove the authentication of route %s; to accept that, specify the target spec with --to %d: %w",
			name, r.GetHost()+r.GetPath(), back.GetNumber(), errdefs.ErrFailedPrecondition)
	}
	return back, nil
}

// Retreat returns the rollback target of a failed rollout. It considers only records with a different spec version.
// It prefers the newest record that was rolled out completely, and otherwise uses the newest record. It returns nil
// if no record qualifies. If the service was scaled after the rollout started, the returned record has the current
// replica count instead of the recorded one.
func Retreat(svc *clusterpb.Service) *clusterpb.SpecRecord {
	found := rollbackTarget(svc.GetHistory(), svc.GetSpecVersion())
	if found == nil {
		return nil
	}
	back := proto.CloneOf(found)
	if now := svc.GetSpec(); !proto.Equal(rolloutStartSpec(svc).GetReplicated(), now.GetReplicated()) {
		back.Spec.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: now.GetReplicated()}
	}
	return back
}

// rolloutStartSpec returns the first spec of the service's current rollout.
func rolloutStartSpec(svc *clusterpb.Service) *clusterpb.ServiceSpec {
	for _, r := range svc.GetHistory() {
		if r.GetSpecVersion() == svc.GetSpecVersion() {
			return r.GetSpec()
		}
	}
	return svc.GetSpec()
}

// NextRestart returns the sequence number for the service's next restart. It is higher than all earlier
// numbers, including those of restarts that were rolled back. The tasks of a restart that was rolled back may
// still be running, and must not be mistaken for tasks of the next restart.
func NextRestart(svc *clusterpb.Service) uint64 {
	last := svc.GetRestarts()
	for _, r := range svc.GetHistory() {
		last = max(last, r.GetRestarts())
	}
	return last + 1
}
