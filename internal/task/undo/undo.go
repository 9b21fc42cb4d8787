// Package undo chooses the target of a manual rollback, and describes its effects. Unlike an automatic rollback, which
// reverts one rollout, a manual rollback returns to the previous version, so it skips restarts.
//
// Package proto/rollout cannot recognize a restart: that needs the comparison of proto/spec, which imports it.
package undo

import (
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// Target is like [rollout.Earlier], but skips restarts if the number is 0. A service that has only ever been restarted
// returns to the spec before its last restart. The error is errdefs.ErrFailedPrecondition if restarts may have pushed
// the previous version out of the history.
func Target(svc *clusterpb.Service, number uint64) (*clusterpb.SpecRecord, error) {
	history, start := svc.GetHistory(), versionStart(svc)
	wasRestarted := start < len(history) && history[start].GetSpecVersion() != svc.GetSpecVersion()
	if number != 0 || !wasRestarted {
		return rollout.Earlier(svc, number)
	}
	isTrimmed := history[0].GetNumber() > 1
	if start == 0 && !isTrimmed {
		return rollout.Earlier(svc, 0)
	}
	merged := withoutRestarts(svc, start)
	back := rollout.Retreat(merged)
	if isTrimmed && (back == nil || rollout.FellShort(svc, back.GetSpecVersion())) && !WasRolledBack(svc) {
		return nil, fmt.Errorf("service %s has no earlier working version left in its history, which restarts have filled: "+
			"deploy that version again, or specify the target spec with --to N, where N is from %d to %d: %w",
			svc.GetSpec().GetName(), history[0].GetNumber(), history[len(history)-1].GetNumber(), errdefs.ErrFailedPrecondition)
	}
	return rollout.Earlier(merged, 0)
}

// versionStart returns the index in the history from which all records have the service's current version.
func versionStart(svc *clusterpb.Service) int {
	return len(svc.GetHistory()) + 1 - len(version.Current(svc).Records)
}

// withoutRestarts returns a copy of the service in which the records from start on belong to the current rollout.
func withoutRestarts(svc *clusterpb.Service, start int) *clusterpb.Service {
	merged := proto.CloneOf(svc)
	for _, r := range merged.GetHistory()[start:] {
		r.SpecVersion = svc.GetSpecVersion()
	}
	merged.Update = nil
	if WasRolledBack(svc) {
		merged.Update = &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_ROLLBACK_COMPLETED}
	}
	return merged
}

// WasRolledBack reports whether a rollback has brought the service to its current version.
func WasRolledBack(svc *clusterpb.Service) bool {
	return version.Current(svc).Kind == version.Rollback
}

// BeforeRestart returns the record that undoes the service's current rollout if that is only a restart, and nil
// otherwise. A rollback needs the record's number, because [Target] would go back a whole version.
func BeforeRestart(svc *clusterpb.Service) *clusterpb.SpecRecord {
	back := rollout.Retreat(svc)
	if !OnlyRestarts(back, rollout.Present(svc)) {
		return nil
	}
	return back
}

// OnlyRestarts reports whether two records have the same version, but different restart counters.
func OnlyRestarts(a, b *clusterpb.SpecRecord) bool {
	return a.GetRestarts() != b.GetRestarts() && version.Same(a, b)
}

// IsRestart reports whether a record of the history was a restart, given the record before it.
func IsRestart(before, r *clusterpb.SpecRecord) bool {
	isNext := before.GetNumber()+1 == r.GetNumber()
	isRollback := before.GetOutcome() == clusterpb.SpecRecord_OUTCOME_ROLLED_BACK
	return r.GetRolled() && isNext && !isRollback && version.Same(before, r)
}
