package release

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/order"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// KeptSnapshots is the number of a service's snapshots that each volume keeps, besides the held ones.
const KeptSnapshots = 3

// MayNeedSnapshot reports whether [NeedsSnapshot] can be true for a write, which may be nil. It needs no dry run.
func MayNeedSnapshot(st *state.State, put *raftpb.PutService) bool {
	return hasUpdates(st, put) || asksForSnapshot(put)
}

// hasUpdates reports whether the service of a write takes part in image updates.
func hasUpdates(st *state.State, put *raftpb.PutService) bool {
	live, _ := st.Service(put.GetId())
	hadPolicy := put.GetRollback() && live.GetSpec().GetImageUpdates() != nil
	return hadPolicy || put.GetSpec().GetImageUpdates() != nil || len(put.GetReplacedImages()) > 0
}

// asksForSnapshot reports whether a write may run a job that has snapshot_before. A rollback runs no job.
func asksForSnapshot(put *raftpb.PutService) bool {
	return len(put.GetSpec().GetJob().GetSnapshotBefore()) > 0 && !put.GetRollback()
}

// NeedsSnapshot reports whether a snapshot must precede a write: it moves a digest of a service with image updates, or
// runs a job that asks for one.
func NeedsSnapshot(before, after *state.State, put *raftpb.PutService) bool {
	was, exists := before.Service(put.GetId())
	is, _ := after.Service(put.GetId())
	willRun := is.GetSpecVersion() != was.GetSpecVersion() || order.AwaitsFirstRun(was, before.TasksOf(was.GetId()))
	runsJob := asksForSnapshot(put) && willRun
	movesDigest := exists && hasUpdates(before, put) && !slices.Equal(versionsOf(was), versionsOf(is))
	return runsJob || movesDigest
}

// versionsOf returns the digest of each image of a service, or its name if it is unresolved.
func versionsOf(svc *clusterpb.Service) (versions []string) {
	for _, i := range imageupdate.All(svc) {
		versions = append(versions, cmp.Or(imageupdate.Digest(pod.Pinned(svc.GetImages(), i.Name)), i.Name))
	}
	return versions
}

// Writes reports whether a spec has a writable mount of one of the volumes.
func Writes(s *clusterpb.ServiceSpec, volumes ...string) bool {
	return slices.ContainsFunc(writableMounts(s), func(name string) bool { return slices.Contains(volumes, name) })
}

func writableMounts(s *clusterpb.ServiceSpec) (names []string) {
	for _, m := range pod.Mounts(s.GetTask()) {
		if name := m.GetVolume().GetVolume().GetName(); name != "" && !m.GetReadOnly() {
			names = append(names, name)
		}
	}
	return names
}

// Volumes returns the sorted names of the volumes in the snapshots of a service with the spec s, by node ID: its own, and
// all those of the services that write to a volume in its snapshot_before. A volume whose data is outside the node's
// volume directory cannot have snapshots.
func Volumes(st *state.State, s *clusterpb.ServiceSpec) map[string][]string {
	return volumesWith(st, s, s.GetJob().GetSnapshotBefore())
}

// volumesWith is [Volumes] with another value of snapshot_before.
func volumesWith(st *state.State, s *clusterpb.ServiceSpec, selected []string) map[string][]string {
	byNode := make(map[string][]string)
	add := func(n *clusterpb.Node, name string) {
		stored := volume.On(n, name)
		if stored != nil && !volume.IsExternal(stored.GetSpec()) && !slices.Contains(byNode[n.GetId()], name) {
			byNode[n.GetId()] = append(byNode[n.GetId()], name)
			slices.Sort(byNode[n.GetId()])
		}
	}
	writers := slices.DeleteFunc(state.StackServices(st, stack.Of(s)), func(svc *clusterpb.Service) bool {
		return !Writes(svc.GetSpec(), selected...)
	})
	if own, ok := st.ServiceByName(s.GetName()); ok {
		writers = append(writers, own)
	}
	for _, svc := range writers {
		eachCopy(st, svc, add)
	}
	return byNode
}

// SnapshotVolumes is [Volumes] for all snapshots in a service's history, whose specs may differ from the current one.
func SnapshotVolumes(st *state.State, svc *clusterpb.Service) map[string][]string {
	selected := slices.Clone(svc.GetSpec().GetJob().GetSnapshotBefore())
	for _, s := range Snapshots(svc) {
		selected = append(selected, s.spec.GetJob().GetSnapshotBefore()...)
	}
	return volumesWith(st, svc.GetSpec(), selected)
}

// eachCopy visits the copies that a service's tasks write to. Without tasks, those are the copies that were used last.
func eachCopy(st *state.State, svc *clusterpb.Service, visit func(n *clusterpb.Node, name string)) {
	tasks := PlacedTasks(st, svc)
	for _, t := range tasks {
		n, _ := st.Node(t.GetNodeId())
		for _, name := range spec.WritableVolumes(t, n) {
			visit(n, name)
		}
	}
	if len(tasks) > 0 {
		return
	}
	for _, name := range writableMounts(svc.GetSpec()) {
		if holders := state.VolumeHolders(st, name); len(holders) > 0 {
			visit(holders[0], name)
		}
	}
}

// PlacedTasks returns the tasks of a service that should run and have a node.
func PlacedTasks(st *state.State, svc *clusterpb.Service) []*clusterpb.Task {
	return slices.DeleteFunc(slices.Collect(st.TasksOf(svc.GetId())), func(t *clusterpb.Task) bool {
		return !lifecycle.Wanted(t) || t.GetNodeId() == ""
	})
}

// Snapshot is a snapshot from before a change of a service.
type Snapshot struct {
	Name string
	// At is the time of the change.
	At time.Time
	// Unused is set if the change was rolled back before it started, so the snapshot protects nothing.
	Unused bool
	// spec has selected the volumes.
	spec *clusterpb.ServiceSpec
	// precedesRollback is set if the snapshot has the data that a reverted version has left.
	precedesRollback bool
}

// Snapshots returns the snapshots in a service's history, oldest first.
func Snapshots(svc *clusterpb.Service) (list []Snapshot) {
	all := records(svc)
	if name := svc.GetInitialSnapshot(); name != "" {
		list = append(list, Snapshot{Name: name, At: svc.GetCreatedAt().AsTime(), spec: selectingSpec(all)})
	}
	for i, r := range svc.GetHistory() {
		if r.GetSnapshot() == "" {
			continue
		}
		next := all[i+1]
		isReverted := next.GetOutcome() == clusterpb.SpecRecord_OUTCOME_ROLLED_BACK
		unused := isReverted && !slices.Contains(svc.GetHeldSnapshots(), r.GetSnapshot())
		list = append(list, Snapshot{
			Name: r.GetSnapshot(), At: next.GetCreatedAt().AsTime(), Unused: unused, spec: selectingSpec(all[i+1:]),
			precedesRollback: r.GetOutcome() == clusterpb.SpecRecord_OUTCOME_ROLLED_BACK,
		})
	}
	return list
}

// selectingSpec returns the spec that has requested the snapshot from before some records. That is not the first one if
// a later deploy has added snapshot_before while the job waited.
func selectingSpec(after []*clusterpb.SpecRecord) *clusterpb.ServiceSpec {
	i := slices.IndexFunc(after, func(r *clusterpb.SpecRecord) bool { return len(r.GetSpec().GetJob().GetSnapshotBefore()) > 0 })
	return after[max(i, 0)].GetSpec()
}

// IsUnused reports whether a snapshot of a service protects nothing. Services with the same volumes share one.
func IsUnused(st *state.State, svc *clusterpb.Service, name string) (unused bool) {
	for _, user := range append(state.StackServices(st, stack.Of(svc.GetSpec())), svc) {
		for _, s := range Snapshots(user) {
			if s.Name == name && !s.Unused {
				return false
			}
			unused = unused || s.Name == name
		}
	}
	return unused
}

// AwaitsReport reports whether a node has yet to report if one of a service's unused snapshots protects anything.
func AwaitsReport(st *state.State, svc *clusterpb.Service) bool {
	for _, user := range append(state.StackServices(st, stack.Of(svc.GetSpec())), svc) {
		for t := range st.TasksOf(user.GetId()) {
			name := imageupdate.SnapshotInDoubt(user, t)
			if name != "" && slices.ContainsFunc(Snapshots(svc), func(s Snapshot) bool { return s.Name == name }) {
				return true
			}
		}
	}
	return false
}

// IsReturn reports whether a write returns a service to an earlier spec, as "kubectl rollout undo" does, and runs no job.
func IsReturn(after *state.State, put *raftpb.PutService) bool {
	svc, _ := after.Service(put.GetId())
	isImageUpdate := len(put.GetReplacedImages()) > 0
	return put.GetRollback() || !isImageUpdate && !asksForSnapshot(put) && guard.ChangeOf(svc) == guard.Return
}

// IsKept reports whether a snapshot of a service is held, is among the last [KeptSnapshots] others in its history, or
// precedes its current image.
func IsKept(svc *clusterpb.Service, name string) bool {
	held := svc.GetHeldSnapshots()
	others := slices.DeleteFunc(Snapshots(svc), func(s Snapshot) bool { return s.Unused || slices.Contains(held, s.Name) })
	last := others[max(0, len(others)-KeptSnapshots):]
	isNamed := func(s Snapshot) bool { return s.Name == name }
	precedesImage := name == snapshotBeforeImage(svc) && slices.ContainsFunc(others, isNamed)
	return slices.Contains(held, name) || slices.ContainsFunc(last, isNamed) || precedesImage
}

// snapshotBeforeImage returns the first snapshot since a service left its previous image, or "". Changes of a job's
// settings take further ones, but only this one has the data for the previous code.
func snapshotBeforeImage(svc *clusterpb.Service) (name string) {
	for _, r := range slices.Backward(svc.GetHistory()) {
		name = cmp.Or(r.GetSnapshot(), name)
		if imageIn(r) != imageOf(svc) {
			return name
		}
	}
	return ""
}
