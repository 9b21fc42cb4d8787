package release

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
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
	byNode := make(map[string][]string)
	add := func(n *clusterpb.Node, name string) {
		stored := volume.On(n, name)
		if stored != nil && !volume.IsExternal(stored.GetSpec()) && !slices.Contains(byNode[n.GetId()], name) {
			byNode[n.GetId()] = append(byNode[n.GetId()], name)
			slices.Sort(byNode[n.GetId()])
		}
	}
	writers := slices.DeleteFunc(state.StackServices(st, stack.Of(s)), func(svc *clusterpb.Service) bool {
		return !Writes(svc.GetSpec(), s.GetJob().GetSnapshotBefore()...)
	})
	if own, ok := st.ServiceByName(s.GetName()); ok {
		writers = append(writers, own)
	}
	for _, svc := range writers {
		eachCopy(st, svc, add)
	}
	return byNode
}

// SnapshotVolumes is [Volumes] for the snapshots in a service's history. A rollback may have removed a job's snapshot_before.
func SnapshotVolumes(st *state.State, svc *clusterpb.Service) map[string][]string {
	for _, r := range slices.Backward(records(svc)) {
		if len(r.GetSpec().GetJob().GetSnapshotBefore()) > 0 {
			return Volumes(st, r.GetSpec())
		}
	}
	return Volumes(st, svc.GetSpec())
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
}

// Snapshots returns the snapshots in a service's history, oldest first.
func Snapshots(svc *clusterpb.Service) (list []Snapshot) {
	if name := svc.GetInitialSnapshot(); name != "" {
		list = append(list, Snapshot{Name: name, At: svc.GetCreatedAt().AsTime()})
	}
	for i, r := range svc.GetHistory() {
		if r.GetSnapshot() == "" {
			continue
		}
		next := records(svc)[i+1]
		isReverted := next.GetOutcome() == clusterpb.SpecRecord_OUTCOME_ROLLED_BACK
		unused := isReverted && !slices.Contains(svc.GetHeldSnapshots(), r.GetSnapshot())
		list = append(list, Snapshot{Name: r.GetSnapshot(), At: next.GetCreatedAt().AsTime(), Unused: unused})
	}
	return list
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

// firstSnapshotSince returns the snapshot from before the first change of a service at or after a time, unless it was
// pruned. It skips the runs of a job that a restore has undone, if the job has a later snapshot.
func firstSnapshotSince(st *state.State, svc *clusterpb.Service, since time.Time) (first Snapshot, ok bool) {
	list := slices.DeleteFunc(Snapshots(svc), func(s Snapshot) bool { return s.Unused || s.At.Before(since) })
	if len(list) == 0 {
		return Snapshot{}, false
	}
	first = list[0]
	if RunsAtDeploy(svc.GetSpec()) {
		first = list[max(0, slices.IndexFunc(list, func(s Snapshot) bool { return !isUndone(st, svc, s.At) }))]
	}
	return first, IsKept(svc, first.Name)
}

// isUndone reports whether each volume in a service's snapshots has since been restored to its data from before a time.
func isUndone(st *state.State, svc *clusterpb.Service, at time.Time) bool {
	for _, names := range SnapshotVolumes(st, svc) {
		for _, name := range names {
			v, _ := st.Volume(name)
			isRestored := v.GetRestore().GetPhase() == volume.RestoreDone && !v.GetChoice().GetFailover()
			if !isRestored || at.Before(v.GetRestore().GetCapturedAt().AsTime()) || at.After(v.GetChoice().GetAt().AsTime()) {
				return false
			}
		}
	}
	return true
}

// IsKept reports whether a snapshot of a service is held, or among the last [KeptSnapshots] others in its history.
func IsKept(svc *clusterpb.Service, name string) bool {
	held := svc.GetHeldSnapshots()
	others := slices.DeleteFunc(Snapshots(svc), func(s Snapshot) bool { return s.Unused || slices.Contains(held, s.Name) })
	last := others[max(0, len(others)-KeptSnapshots):]
	return slices.Contains(held, name) || slices.ContainsFunc(last, func(s Snapshot) bool { return s.Name == name })
}

// restoreCommands returns the commands that undo what has happened to the data of services, each since its own time.
func restoreCommands(st *state.State, since map[*clusterpb.Service]time.Time) (advice []string) {
	type found struct {
		Snapshot
		of *clusterpb.Service
	}
	var all []found
	for svc, at := range since {
		if s, ok := firstSnapshotSince(st, svc, at); ok {
			all = append(all, found{s, svc})
		}
	}
	slices.SortFunc(all, func(a, b found) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Name, b.Name)) })
	named := make(map[[2]string]bool) // by node and volume
	for _, s := range all {
		byNode := SnapshotVolumes(st, s.of)
		for _, id := range slices.Sorted(maps.Keys(byNode)) {
			rest := slices.DeleteFunc(byNode[id], func(name string) bool { return named[[2]string{id, name}] })
			for _, name := range rest {
				named[[2]string{id, name}] = true
			}
			if len(rest) > 0 {
				advice = append(advice, restoreCommand(st, id, rest[0], s.Name))
			}
		}
	}
	return advice
}

// restoreCommand returns the command for a snapshot. It also restores the volumes that were captured with this one.
// It omits the node if it can, because a failover leaves the snapshot with the superseded copy.
func restoreCommand(st *state.State, nodeID, name, snapshot string) string {
	var flag string
	if n, _ := st.Node(nodeID); len(state.VolumeHolders(st, name)) > 1 && state.SoleVolumeHolder(st, name) == nil {
		flag = "--node " + lifecycle.NodeName(n) + " "
	}
	return fmt.Sprintf("muster backup restore %s%s %s", flag, name, snapshot)
}

// departure returns the spec that last replaced a version of a service, or nil. If the service has returned to the version
// in between, an earlier snapshot would discard the writes of that time too.
func departure(svc *clusterpb.Service, from *clusterpb.SpecRecord) *clusterpb.SpecRecord {
	for i, r := range slices.Backward(svc.GetHistory()) {
		next := records(svc)[i+1]
		if version.Same(r, from) && !version.Same(next, from) {
			return next
		}
	}
	return nil
}

// StackRollbackWarnings names the snapshots that match the revision to which a stack's rollback returns. after is the
// state after the rollback.
func StackRollbackWarnings(before, after *state.State, name string) []string {
	since := make(map[*clusterpb.Service]time.Time)
	for _, svc := range state.StackServices(before, name) {
		restored, isKept := after.Service(svc.GetId())
		isStuck := rollout.IsRollback(svc.GetUpdate().GetState()) && IsBusy(svc)
		switch next := departure(svc, rollout.Present(restored)); {
		case !isKept && RunsAtDeploy(svc.GetSpec()):
			since[svc] = svc.GetCreatedAt().AsTime()
		case next != nil && (isStuck || !version.Same(rollout.Present(svc), rollout.Present(restored))):
			since[svc] = next.GetCreatedAt().AsTime()
		}
	}
	return asWarnings(restoreCommands(before, since))
}

// ServiceRollbackWarnings names the snapshots that match an earlier spec of a service.
func ServiceRollbackWarnings(st *state.State, svc *clusterpb.Service, to *clusterpb.SpecRecord) []string {
	if version.Same(to, rollout.Present(svc)) {
		return nil
	}
	return asWarnings(commandsFor(st, svc, to))
}

func asWarnings(commands []string) (warnings []string) {
	for _, command := range commands {
		warnings = append(warnings, `a rollback restores no data: to return to that version's data, and lose the later writes, run "`+command+`"`)
	}
	return warnings
}

// AfterRollback returns the commands that restore the matching data for a service whose last change was a rollback.
func AfterRollback(st *state.State, svc *clusterpb.Service) []string {
	if !rollout.IsRollback(svc.GetUpdate().GetState()) {
		return nil
	}
	return commandsFor(st, svc, rollout.Present(svc))
}

// commandsFor returns the commands that restore the data that a version of a service had last. They include the
// snapshots of the services that left the version with it, and of its stack's jobs.
func commandsFor(st *state.State, svc *clusterpb.Service, to *clusterpb.SpecRecord) []string {
	next := departure(svc, to)
	if next == nil {
		return nil
	}
	since := map[*clusterpb.Service]time.Time{svc: next.GetCreatedAt().AsTime()}
	for _, other := range state.StackServices(st, StackOf(st, svc)) {
		if RunsAtDeploy(other.GetSpec()) || other.GetImageUpdateVersion() == next.GetSpecVersion() {
			since[other] = since[svc]
		}
	}
	return restoreCommands(st, since)
}
