package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
)

// SetUpdateStatus records the progress of the rollout of svc's spec_version. If the status was cloned from svc, it
// carries the stored status's version. The change then conflicts if another status has been written in the meantime. A
// status with version 0 overwrites unconditionally.
//
// The change contains only the slots that differ between the given status and the current status of svc. The cost of a
// step therefore depends on the number of changed slots, not on the size of the service.
func SetUpdateStatus(svc *clusterpb.Service, status *clusterpb.UpdateStatus) *raftpb.Change {
	set := &raftpb.SetUpdateStatus{ServiceId: svc.GetId(), SpecVersion: svc.GetSpecVersion(), Status: status}
	if status.GetVersion() != 0 {
		set.Status = shallow(status)
		set.Status.Progress, set.Dropped = rollout.Changes(svc.GetUpdate(), status)
	}
	return setUpdateStatus(set)
}

// RollBack records the status of a new rollout and restores an earlier spec. The spec's resolved images, secrets,
// configs and restart count are restored too. RollBack changes spec_version. If that spec can no longer be used, for
// example because one of its ports has been taken, the rollout is paused instead, with the reason in its message.
func RollBack(serviceID string, specVersion uint64, status *clusterpb.UpdateStatus, earlier *clusterpb.SpecRecord) *raftpb.Change {
	return setUpdateStatus(&raftpb.SetUpdateStatus{
		ServiceId: serviceID, SpecVersion: specVersion, Status: status,
		Spec: earlier.GetSpec(), Images: earlier.GetImages(), Restarts: earlier.GetRestarts(), Files: earlier.GetFiles(),
	})
}

func setUpdateStatus(u *raftpb.SetUpdateStatus) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetUpdateStatus{SetUpdateStatus: u}}
}

// setUpdateStatus records a rollout's progress. If the change has a spec, the service is also rolled back to that spec.
// The change is a no-op if the service's spec_version has changed in the meantime.
//
// If the new status was computed from an outdated status, the entire command is rejected as a conflict. This is needed
// because a rollout that was paused in the meantime must not continue.
func (tx *tx) setUpdateStatus(u *raftpb.SetUpdateStatus) error {
	old, ok := tx.services.get(u.GetServiceId())
	if !ok || old.GetSpecVersion() != u.GetSpecVersion() {
		return nil
	}
	if v := u.GetStatus().GetVersion(); v != 0 && v != old.GetUpdate().GetVersion() {
		return reject(conflict, "the rollout of service %s moved on meanwhile", old.GetSpec().GetName())
	}
	status := shallow(u.GetStatus())
	was := old.GetUpdate()
	if u.GetStatus().GetVersion() == 0 || u.GetSpec() != nil {
		was = nil // the change carries the full progress
	}
	status.Progress = rollout.Merge(was.GetProgress(), u.GetStatus().GetProgress(), u.GetDropped())
	status.Version = old.GetUpdate().GetVersion()
	// The search for a changed slot is much faster than a comparison of all slots.
	if changed, _ := rollout.Changes(old.GetUpdate(), status); u.GetSpec() == nil && len(changed) == 0 && proto.Equal(status, old.GetUpdate()) {
		return nil
	}
	status.Version = tx.index
	if status.GetPromoted() && !old.GetUpdate().GetPromoted() {
		tx.promoteCanaries(old)
	}
	if status.GetIgnoreGuards() && !old.GetUpdate().GetIgnoreGuards() {
		tx.releaseStartingTasks(old)
	}
	svc := shallow(old)
	svc.Update = status
	if u.GetSpec() != nil {
		svc = tx.rollBack(svc, u)
	}
	set(tx, &tx.services, svc)
	return nil
}

// promoteCanaries promotes the service's canaries, which replace the old tasks in their slots.
func (tx *tx) promoteCanaries(svc *clusterpb.Service) {
	// Collect first, because the table must not be written during iteration.
	promoted, replaced := rollout.TakeOver(svc, slices.Collect(tx.tasks.with(taskByService, svc.GetId())))
	for _, old := range promoted {
		t := shallow(old)
		t.Canary = false
		tx.setTask(t)
	}
	for _, t := range replaced {
		tx.raise(t, &raftpb.SetDesired{Desired: lifecycle.Shutdown, Reason: "out of date"})
	}
}

// rollBack replaces the spec of a service whose update status is already set. If that fails, for
// example because a required port has been taken, the rollout stops and records the error. Retrying
// would not help.
func (tx *tx) rollBack(svc *clusterpb.Service, u *raftpb.SetUpdateStatus) *clusterpb.Service {
	if err := tx.checkRestoredRoutes(svc, u.GetSpec()); err != nil {
		svc.Update = rollout.Strand(svc.GetUpdate(), err)
		return svc
	}
	back, err := tx.withNewSpec(svc, &raftpb.PutService{
		Spec: u.GetSpec(), Images: u.GetImages(), Restarts: u.GetRestarts(), Files: u.GetFiles(), Rollback: true,
	})
	if err == nil {
		tx.recordFallback(svc, back)
		return back
	}
	svc.Update = rollout.Strand(svc.GetUpdate(), err)
	return svc
}
