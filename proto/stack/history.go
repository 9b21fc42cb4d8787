package stack

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/rollout"
)

// MaxRevisions is the number of revisions that a stack keeps, including the current one.
const MaxRevisions = 10

// Present returns the newest revision of a stack, or nil.
func Present(s *clusterpb.Stack) *clusterpb.StackRevision {
	if n := len(s.GetRevisions()); n > 0 {
		return s.GetRevisions()[n-1]
	}
	return nil
}

// RolledBack returns the sorted names of the services that were automatically rolled back because their
// rollout to the revision failed.
func RolledBack(r *clusterpb.StackRevision) (names []string) {
	for name, started := range r.GetRollouts() {
		if started.GetFallback() != 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// ServiceByName looks up a service, whose history contains the outcomes of its rollouts.
type ServiceByName func(name string) (*clusterpb.Service, bool)

// hasFailed reports whether a rollout to the revision was rolled back, paused or interrupted.
func hasFailed(r *clusterpb.StackRevision, byName ServiceByName) bool {
	for name, started := range r.GetRollouts() {
		isMarked := started.GetFallback() != 0 || started.GetFellShort()
		if svc, _ := byName(name); isMarked || rollout.FellShort(svc, started.GetSpecVersion()) {
			return true
		}
	}
	return false
}

// Append returns a copy of history with the next revision added. If the history is full, the oldest revision is
// dropped. If that revision is the last successful one, the second oldest is dropped instead.
func Append(history []*clusterpb.StackRevision, next *clusterpb.StackRevision, byName ServiceByName) []*clusterpb.StackRevision {
	kept := slices.Clone(history)
	switch {
	case len(kept) < MaxRevisions:
	case kept[0] == lastGood(kept, byName):
		kept = slices.Delete(kept, 1, 2)
	default:
		kept = slices.Delete(kept, 0, 1)
	}
	return append(kept, next)
}

// hasFailedJob reports whether the last run of a job during a revision did not complete. The services that depend on the
// job have then never run that revision. next is the following revision.
func hasFailedJob(r, next *clusterpb.StackRevision, byName ServiceByName) bool {
	return slices.ContainsFunc(r.GetChanges(), func(c *clusterpb.ObjectChange) bool {
		svc, _ := byName(c.GetObject().GetName())
		if c.GetObject().GetKind() != Service || job.IsScheduled(svc.GetSpec()) {
			return false
		}
		for _, run := range slices.Backward(svc.GetJob().GetRuns()) {
			if at := run.GetStartedAt().AsTime(); at.Before(next.GetCreatedAt().AsTime()) {
				return !at.Before(r.GetCreatedAt().AsTime()) && run.GetState() != job.Completed
			}
		}
		return false
	})
}

// lastGood returns the newest revision in which no rollout failed, or the newest revision if all
// had failures.
func lastGood(history []*clusterpb.StackRevision, byName ServiceByName) *clusterpb.StackRevision {
	for _, r := range slices.Backward(history) {
		if !hasFailed(r, byName) {
			return r
		}
	}
	return history[len(history)-1]
}

// rollbackTarget is like lastGood for the revisions before the present one, but prefers one in which no job failed either.
// lastGood cannot do that, because the state machine must keep trimming histories as it always has.
func rollbackTarget(history []*clusterpb.StackRevision, byName ServiceByName) *clusterpb.StackRevision {
	earlier := history[:len(history)-1]
	for i, r := range slices.Backward(earlier) {
		if !hasFailed(r, byName) && !hasFailedJob(r, history[i+1], byName) {
			return r
		}
	}
	return lastGood(earlier, byName)
}

// Revision returns the revision with that number, or nil.
func Revision(s *clusterpb.Stack, number uint64) *clusterpb.StackRevision {
	for _, r := range s.GetRevisions() {
		if r.GetNumber() == number {
			return r
		}
	}
	return nil
}

// Earlier returns the revision that a rollback restores. If number is 0, that is the newest earlier revision in which
// no rollout or job failed. If all earlier revisions had failures, it is the previous revision, provided that none of its
// services was automatically rolled back. As with services, a second consecutive rollback needs an explicit number.
// Without a number, the second rollback would undo the first rollback.
//
// It returns errdefs.ErrNotFound if the revision is not kept, and ErrFailedPrecondition if there is
// no revision to roll back to.
func Earlier(s *clusterpb.Stack, number uint64, byName ServiceByName) (*clusterpb.StackRevision, error) {
	if r := Revision(s, number); r != nil {
		return r, nil
	}
	history, present := s.GetRevisions(), Present(s)
	switch {
	case len(history) < 2:
		return nil, fmt.Errorf("stack %s has no earlier revision to roll back to: %w", s.GetId(), errdefs.ErrFailedPrecondition)
	case number != 0:
		return nil, fmt.Errorf("stack %s has no revision %d: its history contains %d to %d: %w",
			s.GetId(), number, history[0].GetNumber(), present.GetNumber(), errdefs.ErrNotFound)
	case present.GetRollbackTo() != 0:
		return nil, fmt.Errorf("stack %s was just rolled back: specify the target revision with --to N, where N is from %d to %d: %w",
			s.GetId(), history[0].GetNumber(), present.GetNumber()-1, errdefs.ErrFailedPrecondition)
	}
	back := rollbackTarget(history, byName)
	if len(RolledBack(back)) > 0 {
		return nil, fmt.Errorf("stack %s has no earlier successful revision: specify the target revision with --to N, where N is from %d to %d: %w",
			s.GetId(), history[0].GetNumber(), present.GetNumber()-1, errdefs.ErrFailedPrecondition)
	}
	return back, nil
}
