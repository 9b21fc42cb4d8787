package release

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/internal/task/undo"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/internal/volume/anonymous"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// releaseVersion returns the spec version that a service last got together with others of its image, in a deploy or an image
// update. It is 0 if there was none.
func releaseVersion(svc *clusterpb.Service) uint64 {
	return max(svc.GetImageUpdateVersion(), svc.GetImageGroup().GetSpecVersion())
}

// isDeployed reports whether [releaseVersion] is that of a deploy.
func isDeployed(svc *clusterpb.Service) bool {
	return svc.GetImageGroup().GetSpecVersion() > svc.GetImageUpdateVersion()
}

// MovedWith returns the other services with the same image that took part in a service's last release.
func MovedWith(st *state.State, svc *clusterpb.Service) []*clusterpb.Service {
	if releaseVersion(svc) == 0 {
		return nil
	}
	return slices.DeleteFunc(state.StackServices(st, StackOf(st, svc)), func(other *clusterpb.Service) bool {
		hasOtherImage := isDeployed(svc) && other.GetImageGroup().GetName() != svc.GetImageGroup().GetName()
		return releaseVersion(other) != releaseVersion(svc) || hasOtherImage || other.GetId() == svc.GetId()
	})
}

// sinceRelease returns a service's versions from its last release on, or nil. A change that interrupts the rollout and keeps
// the images takes the release over.
func sinceRelease(svc *clusterpb.Service) []version.Version {
	if releaseVersion(svc) == 0 {
		return nil
	}
	all := version.All(svc)
	i := slices.IndexFunc(all, func(v version.Version) bool {
		return slices.ContainsFunc(v.Records, func(r *clusterpb.SpecRecord) bool { return r.GetSpecVersion() == releaseVersion(svc) })
	})
	if i < 0 {
		return nil
	}
	for i+1 < len(all) && takesOver(all[i], all[i+1]) {
		i++
	}
	return all[i:]
}

func takesOver(v, next version.Version) bool {
	a, b := v.Last(), next.First()
	fellShort := v.Verdict == version.Untested || v.Verdict == version.Failed
	return fellShort && imageIn(a) == imageIn(b) && slices.EqualFunc(a.GetImages(), b.GetImages(), samePin)
}

func samePin(a, b *clusterpb.ResolvedImage) bool { return a.GetPinned() == b.GetPinned() }

// runsRelease reports whether the current version of a service is that of its last release.
func runsRelease(svc *clusterpb.Service) bool { return len(sinceRelease(svc)) == 1 }

// wasReverted reports whether the versions from [sinceRelease] begin with one that was rolled back.
func wasReverted(versions []version.Version) bool {
	return len(versions) > 1 && versions[0].Verdict == version.RolledBack
}

// AwaitsRun reports whether a job's run for an image update is in progress.
func AwaitsRun(svc *clusterpb.Service) bool {
	isOfUpdate := job.Current(svc.GetJob()).GetTrigger() == clusterpb.JobRun_TRIGGER_UPDATE
	return isOfUpdate && RunsAtDeploy(svc.GetSpec()) && IsBusy(svc) && !isDeployed(svc) && runsRelease(svc)
}

// hasFailedUpdate reports whether a job has failed in an image update. After a deploy, a failed job rolls nothing back,
// because the user may only need to repeat the command.
func hasFailedUpdate(st *state.State, svc *clusterpb.Service) bool {
	if !AwaitsRun(svc) {
		return RunsAtDeploy(svc.GetSpec()) && imageupdate.HasFailedRun(svc) && !isDeployed(svc) && runsRelease(svc)
	}
	for t := range st.TasksOf(svc.GetId()) {
		if t.GetSpecVersion() == svc.GetSpecVersion() && order.KeepsFailing(t) {
			return true
		}
	}
	return false
}

func isRollingBack(svc *clusterpb.Service) bool {
	phase := svc.GetUpdate().GetState()
	return rollout.IsRollback(phase) && !rollout.IsOver(phase)
}

// WasRolledBackTogether reports whether a service's last change reverted a release, and other services have left it too.
func WasRolledBackTogether(st *state.State, svc *clusterpb.Service) bool {
	versions := sinceRelease(svc)
	isLast := len(versions) == 2 && wasReverted(versions)
	return isLast && slices.ContainsFunc(MovedWith(st, svc), func(other *clusterpb.Service) bool { return !KeepsRelease(st, other) })
}

// KeepsRelease reports whether a service stays on its release if another one fails. The new version may have migrated the
// data in its volume, which the previous one could then damage.
func KeepsRelease(st *state.State, svc *clusterpb.Service) bool {
	task := svc.GetSpec().GetTask()
	hasData := !spec.IsJob(svc.GetSpec()) && (spec.HasWritableStorage(task) || anonymous.In(task, svc.GetImages()))
	return hasData && runsRelease(svc) && imageupdate.HasStarted(svc, st.TasksOf(svc.GetId()))
}

// Followers returns the rollbacks of the rest of a release that has failed in the given service.
func Followers(st *state.State, failed *clusterpb.Service) (puts []*raftpb.PutService) {
	name, versions := failed.GetSpec().GetName(), sinceRelease(failed)
	var reason string
	var started bool
	switch {
	case wasReverted(versions) && isDeployed(failed):
		reason = "service " + name + " has the same image, and was rolled back"
	case wasReverted(versions):
		reason = "service " + name + " was rolled back from the same image update"
		started = slices.ContainsFunc(imageupdate.Digests(versions[0].Last().GetImages()), func(digest string) bool {
			return slices.Contains(failed.GetRejectedDigests(), digest)
		})
	case hasFailedUpdate(st, failed):
		reason = "job " + name + " failed with the new image"
	default:
		return nil
	}
	followers := slices.DeleteFunc(append(MovedWith(st, failed), failed), func(svc *clusterpb.Service) bool {
		return !canRevert(svc) || staysBehind(st, svc, failed) || svc != failed && IsAtWork(st, svc)
	})
	for _, svc := range followers { // no schedule may repeat a migration
		started = started || RunsAtDeploy(svc.GetSpec()) && imageupdate.HasStarted(svc, st.TasksOf(svc.GetId()))
	}
	for _, svc := range followers {
		put := RestoreBefore(svc, failed)
		put.Message, put.Follows = reason, &raftpb.FollowedFailure{Started: started}
		puts = append(puts, put)
	}
	return puts
}

// staysBehind reports whether a service that [canRevert] does not follow a failure. Besides its data, the reason may be that
// its earlier spec is not migrated, or that the state rejects it, as when another service has taken its port.
func staysBehind(st *state.State, svc, failed *clusterpb.Service) bool {
	if KeepsRelease(st, svc) || WouldBeUnmigrated(svc, failed) {
		return true
	}
	_, err := raftstore.DryRun(st, state.PutService(RestoreBefore(svc, failed)))
	return err != nil
}

// canRevert reports whether a service runs its last release, and still has the spec from before it.
func canRevert(svc *clusterpb.Service) bool {
	return runsRelease(svc) && recordBefore(svc, releaseVersion(svc)) != nil
}

// StillOnRelease returns the services that run the image of a deploy from which svc was rolled back.
func StillOnRelease(st *state.State, svc *clusterpb.Service) []*clusterpb.Service {
	if !isDeployed(svc) {
		return nil
	}
	if versions := sinceRelease(svc); len(versions) != 2 || !wasReverted(versions) {
		return nil
	}
	return slices.DeleteFunc(MovedWith(st, svc), func(other *clusterpb.Service) bool { return !canRevert(other) })
}

// RestoreBefore returns the rollback with which a service follows the failure of another one.
func RestoreBefore(svc, failed *clusterpb.Service) *raftpb.PutService {
	if !isDeployed(svc) {
		return restoreImages(svc, recordBefore(svc, releaseVersion(svc)))
	}
	return restoreSpec(svc, matchingRecord(svc, failed))
}

// FollowFailure returns the changes of one command that performs the rollbacks of [Followers].
func FollowFailure(st *state.State, failed *clusterpb.Service) (changes []*raftpb.Change) {
	puts := Followers(st, failed)
	if len(puts) > 0 && !isDeployed(failed) {
		return []*raftpb.Change{change(st, puts, clusterpb.StackRevision_CAUSE_IMAGE_ROLLBACK)}
	}
	for _, put := range puts { // like any automatic rollback of a deploy, they add no revision
		changes = append(changes, state.PutService(put))
	}
	return changes
}

// restoreSpec returns a write of an earlier record, with the current replica count if the service was scaled after its release.
func restoreSpec(svc *clusterpb.Service, back *clusterpb.SpecRecord) *raftpb.PutService {
	s := proto.CloneOf(undo.Spec(svc, back))
	if replicas := spec.Replicas(svc.GetSpec()); replicas != spec.Replicas(version.Current(svc).First().GetSpec()) {
		spec.SetReplicas(s, replicas)
	}
	return &raftpb.PutService{
		Id: svc.GetId(), Version: svc.GetVersion(), Spec: s, Images: back.GetImages(), Restarts: back.GetRestarts(), Files: back.GetFiles(),
		Rollback: true,
	}
}

// restoreImages returns a write that keeps the changes since an image update, such as the replica count.
func restoreImages(svc *clusterpb.Service, back *clusterpb.SpecRecord) *raftpb.PutService {
	s := proto.CloneOf(svc.GetSpec())
	pod.Main(s.GetTask()).Image = pod.Main(back.GetSpec().GetTask()).GetImage() // a Docker client's TAG@DIGEST
	return &raftpb.PutService{Id: svc.GetId(), Version: svc.GetVersion(), Spec: s, Images: back.GetImages(), Restarts: svc.GetRestarts(), Rollback: true}
}
