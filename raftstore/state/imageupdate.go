package state

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/image/imageupdate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
)

// maxReverted limits Service.rejected_digests and Service.held_snapshots.
const maxReverted = 32

// SetImageChecks records the checks of a service's images. It fails with a conflict if the service has changed since
// svc was read.
func SetImageChecks(svc *clusterpb.Service, checks []*clusterpb.ImageCheck) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetImageChecks{
		SetImageChecks: &raftpb.SetImageChecks{ServiceId: svc.GetId(), Version: svc.GetVersion(), Checks: checks},
	}}
}

func (tx *tx) setImageChecks(c *raftpb.SetImageChecks) error {
	old, ok := tx.services.get(c.GetServiceId())
	if !ok {
		return nil
	}
	if err := checkVersion("service "+old.GetSpec().GetName(), old.GetVersion(), c.GetVersion()); err != nil {
		return err
	}
	svc := shallow(old)
	svc.ImageChecks = c.GetChecks()
	set(tx, &tx.services, svc)
	return nil
}

// isImageUpdate reports whether a change starts an image update.
func isImageUpdate(p *raftpb.PutService) bool { return len(p.GetReplacedImages()) > 0 }

// revertedRecords returns the end of the history, from the first record whose digests a change restores. Such a change
// need not be a rollback, because "kubectl rollout undo" is an ordinary update.
func revertedRecords(old *clusterpb.Service, next *raftpb.PutService) []*clusterpb.SpecRecord {
	was, is := imageupdate.Digests(old.GetImages()), imageupdate.Digests(next.GetImages())
	isRestored := func(digest string) bool { return slices.Contains(is, digest) && !slices.Contains(was, digest) }
	for i, r := range old.GetHistory() {
		if slices.ContainsFunc(imageupdate.Digests(r.GetImages()), isRestored) {
			return old.GetHistory()[i:]
		}
	}
	return nil
}

// recordVerdict sets the rejected digests and the held snapshots of svc, which replaces old.
func (tx *tx) recordVerdict(old, svc *clusterpb.Service, next *raftpb.PutService) {
	isFollowed := old.GetSpec().GetImageUpdates() != nil || len(old.GetRejectedDigests()) > 0 || old.GetImageUpdateVersion() != 0
	if !isFollowed && !hasSnapshots(old) {
		return
	}
	judgesRuns := feature.Releases.In(tx.cluster.one())
	started := !judgesRuns || imageupdate.HasStarted(old, tx.tasks.with(taskByService, old.GetId()))
	isFaulty := started
	if cause := next.GetFollows(); cause != nil {
		isFaulty = cause.GetStarted()
	}
	if isFollowed {
		svc.RejectedDigests = rejectedDigestsAfter(old, next, isFaulty)
	}
	if hasSnapshots(old) {
		svc.HeldSnapshots = heldSnapshotsAfter(old, next, started || isFaulty, judgesRuns)
	}
}

// holdAfterLateStart holds a snapshot that was in doubt, unless the task's change shows that it never started. t is nil if
// the task is deleted.
func (tx *tx) holdAfterLateStart(old, t *clusterpb.Task) {
	mayHaveStarted := imageupdate.AwaitsStartReport(old) && !imageupdate.AwaitsStartReport(t) && !imageupdate.NeverStarted(t)
	if !mayHaveStarted {
		return
	}
	before, _ := tx.services.get(old.GetServiceId())
	name := imageupdate.SnapshotInDoubt(before, old)
	if name == "" || !feature.OrderedDeploys.In(tx.cluster.one()) {
		return
	}
	svc := shallow(before)
	svc.HeldSnapshots = lastReverted(append(slices.Clone(before.GetHeldSnapshots()), name))
	set(tx, &tx.services, svc)
}

func lastReverted(all []string) []string { return all[max(0, len(all)-maxReverted):] }

func hasSnapshots(svc *clusterpb.Service) bool {
	return svc.GetInitialSnapshot() != "" || slices.ContainsFunc(svc.GetHistory(), func(r *clusterpb.SpecRecord) bool { return r.GetSnapshot() != "" })
}

// rejectedDigestsAfter returns Service.rejected_digests after a change of the spec. A rollback rejects the digests only
// if they may be its cause.
func rejectedDigestsAfter(old *clusterpb.Service, next *raftpb.PutService, isFaulty bool) []string {
	rejected := slices.Clone(old.GetRejectedDigests())
	if isFaulty && !isImageUpdate(next) && (next.GetRollback() || len(revertedRecords(old, next)) > 0) {
		rejected = append(rejected, imageupdate.Digests(old.GetImages())...)
	}
	is := imageupdate.Digests(next.GetImages())
	rejected = slices.DeleteFunc(rejected, func(digest string) bool { return slices.Contains(is, digest) })
	return lastReverted(rejected)
}

// heldSnapshotsAfter returns Service.held_snapshots after a change of the spec. The snapshot from before the current
// version also counts if the change replaces a failed update with a third digest, or a failed job. It counts only if that
// version may have started. Before state format 6, runs do not count, and the last record stands for that snapshot.
func heldSnapshotsAfter(old *clusterpb.Service, next *raftpb.PutService, started, judgesRuns bool) []string {
	held := slices.Clone(old.GetHeldSnapshots())
	history := append([]*clusterpb.SpecRecord{{Snapshot: old.GetInitialSnapshot()}}, old.GetHistory()...)
	var replaced *clusterpb.SpecRecord
	for _, r := range history {
		if r.GetSpecVersion() != old.GetSpecVersion() {
			replaced = r
		}
	}
	reverted := revertedRecords(old, next)
	hasFailed := next.GetRollback() || rollout.HasFailed(old.GetUpdate())
	switch {
	case len(reverted) > 0:
	case judgesRuns && (hasFailed || imageupdate.HasFailedRun(old)):
		reverted = []*clusterpb.SpecRecord{replaced}
	case hasFailed:
		reverted = history[len(history)-1:]
	}
	for _, r := range reverted {
		if r.GetSnapshot() != "" && !slices.Contains(held, r.GetSnapshot()) && (started || r != replaced) {
			held = append(held, r.GetSnapshot())
		}
	}
	return lastReverted(held)
}

// shiftImageChecks shifts the first sightings back, so that a minimum age keeps its length.
func shiftImageChecks(checks []*clusterpb.ImageCheck, by time.Duration) (shifted []*clusterpb.ImageCheck) {
	for _, old := range checks {
		check := shallow(old)
		shiftBack(by, &check.SeenAt)
		shifted = append(shifted, check)
	}
	return shifted
}
