package state

import (
	"iter"
	"slices"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
)

// SweepStack removes the retired objects of a stack that are no longer in use. A retired object is an object that the
// stack has scheduled for removal. SweepStack also removes the stack's record if no objects remain.
func SweepStack(name string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SweepStack{SweepStack: &raftpb.SweepStack{Name: name}}}
}

// RetiringStacks yields the stacks that have retired objects, ordered by name.
func RetiringStacks(s *State) iter.Seq[*clusterpb.Stack] {
	return objectsOf(s).stacks.with(stackRetiring, "")
}

// TrySweep reports whether [SweepStack] would change anything, and returns the reason why each
// remaining object has to wait.
func TrySweep(s *State, name string) (due bool, waiting []string) {
	tx := begin(s, s.Index+1, s.Time)
	waiting = tx.sweepStack(name)
	return tx.changed, waiting
}

func (tx *tx) sweepStack(name string) (waiting []string) {
	old, ok := tx.stacks.get(name)
	if !ok {
		return nil
	}
	s := shallow(old)
	s.Version, s.Retired = tx.index, nil
	// Sweep dependents before their dependencies.
	for _, of := range []clusterpb.ObjectRef_Kind{stack.Service, stack.Volume, stack.Secret, stack.Config, stack.Network} {
		for _, ref := range old.GetRetired() {
			if ref.GetKind() != of {
				continue
			}
			if err := tx.sweepObject(s, ref); err != nil {
				s.Retired, waiting = append(s.Retired, ref), append(waiting, err.Error())
			}
		}
	}
	switch {
	case len(s.GetRetired()) == 0 && (s.GetRemoving() || tx.isDismantled(s)):
		remove(tx, &tx.stacks, s)
		tx.releaseContents(s)
		if s.GetDocumentsVersion() != 0 {
			tx.raiseWatermark()
		}
	case len(s.GetRetired()) < len(old.GetRetired()):
		set(tx, &tx.stacks, s)
	}
	return waiting
}

// sweepObject removes a retired object, or returns the reason why the removal has to wait. If a service references the
// object again, sweepObject keeps the object and returns nil. The Retired field of s lists the objects whose removal
// this sweep has already postponed.
func (tx *tx) sweepObject(s *clusterpb.Stack, ref *clusterpb.ObjectRef) error {
	switch ref.GetKind() {
	case stack.Service:
		for t := range tx.tasks.with(taskByService, ref.GetId()) {
			if !lifecycle.Ended(t.GetStatus().GetState()) {
				return reject(precondition, "the tasks of service %s have not stopped yet", ref.GetName())
			}
		}
		return nil
	case stack.Volume:
		if s.GetDocumentsVersion() != 0 {
			return tx.sweepClaim(ref.GetName())
		}
		return tx.sweepVolume(s, ref.GetName())
	case stack.Network:
		return tx.sweepNetwork(s, ref)
	default:
		return tx.sweepFile(s, ref.GetId())
	}
}

func (tx *tx) sweepVolume(s *clusterpb.Stack, name string) error {
	// Stop waiting if the volume was already removed manually. A volume that is created later with the same
	// name is a different volume and must not be swept.
	if v, _ := tx.Volume(name); v.GetRemoved() || !tx.isKnown(name) {
		return nil
	}
	if slices.ContainsFunc(s.GetRetired(), func(ref *clusterpb.ObjectRef) bool { return ref.GetKind() == stack.Service }) {
		return reject(precondition, "volume %s stays until all tasks have stopped", name)
	}
	if users := tx.VolumeUsers()[name]; len(users) > 0 {
		exists := func(service string) bool { _, ok := tx.ServiceByName(service); return ok }
		if !feature.ClaimSweeps.In(tx.cluster.one()) || slices.ContainsFunc(users, exists) {
			return nil
		}
		return reject(precondition, "volume %s stays until all tasks have stopped", name)
	}
	return tx.removeVolume(&raftpb.RemoveVolume{Name: name})
}

func (tx *tx) sweepNetwork(s *clusterpb.Stack, ref *clusterpb.ObjectRef) error {
	if _, ok := tx.networks.get(ref.GetId()); !ok || tx.services.has(serviceByNetwork, ref.GetName()) || tx.balancers.has(balancerByNetwork, ref.GetName()) {
		return nil
	}
	for svc := range tx.services.with(serviceByStack, s.GetId()) {
		if rollout.IsOver(svc.GetUpdate().GetState()) {
			continue
		}
		for _, a := range rollout.Retreat(svc).GetSpec().GetTask().GetNetworks() {
			if a.GetNetwork() == ref.GetName() {
				return reject(precondition, "network %s is needed until the rollout of service %s is over, which may go back to it",
					ref.GetName(), svc.GetSpec().GetName())
			}
		}
	}
	return tx.deleteNetwork(&raftpb.DeleteNetwork{Id: ref.GetId()})
}

// sweepFile removes a secret or config. Unlike a manual removal, it keeps the contents that a stack
// may roll back to.
func (tx *tx) sweepFile(s *clusterpb.Stack, fileID string) error {
	f, ok := tx.File(fileID)
	if !ok || IsBackupSecret(tx.cluster.one(), f) || IsACMESecret(tx.cluster.one(), f) || len(tx.routesWith(f)) > 0 {
		return nil
	}
	for range tx.ServicesWith(fileID) {
		return nil
	}
	for v := range tx.Volumes() {
		if volume.HasSecret(v, fileID) && !stack.Contains(s.GetRetired(), stack.Volume, v.GetId()) {
			return nil
		}
	}
	if err := tx.checkFileUnused(f); err != nil {
		return err
	}
	remove(tx, &tx.files, f)
	for _, r := range f.GetRevisions() {
		if !tx.isInHistory(fileID, r.GetNumber()) {
			tx.deleteContent(fileID, r.GetNumber())
		}
	}
	return nil
}

// isDismantled reports whether a stack's objects were removed one by one, as "docker stack rm" does. That command keeps
// volumes, so it has no visible effect on a stack that declares only volumes. isDismantled always returns false for
// such a stack.
func (tx *tx) isDismantled(s *clusterpb.Stack) bool {
	if tx.documents.has(documentByStack, s.GetId()) {
		return false
	}
	declared := stack.Present(s).GetObjects()
	if tx.services.has(serviceByStack, s.GetId()) || declared != nil && stack.Len(declared) == len(declared.GetVolumes()) {
		return false
	}
	for n := range tx.networks.all() {
		if stack.Of(n.GetSpec()) == s.GetId() {
			return false
		}
	}
	for f := range tx.files.all() {
		if stack.Of(f.GetSpec()) == s.GetId() && !f.GetRemoved() {
			return false
		}
	}
	return !tx.balancers.has(balancerByStack, s.GetId())
}

// isInHistory reports whether any stack revision references that revision of a secret or config.
func (tx *tx) isInHistory(fileID string, revision uint64) bool {
	return tx.stacks.has(stackByContent, contentID(fileID, revision))
}

// releaseContents deletes the content of a secret or config if only the stack's former history referenced that content.
func (tx *tx) releaseContents(former *clusterpb.Stack) {
	for _, r := range former.GetRevisions() {
		for _, kept := range r.GetFiles() {
			switch f, exists := tx.files.get(kept.GetFileId()); {
			case f.GetRemoved() || tx.isInHistory(kept.GetFileId(), kept.GetRevision()):
			case exists:
				tx.pruneRevisions(f)
			default:
				tx.deleteContent(kept.GetFileId(), kept.GetRevision())
			}
		}
	}
}
