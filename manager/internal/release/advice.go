package release

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// Restore is the advice to restore a snapshot.
type Restore struct {
	Command string
	// Caveat is empty, or a remark in parentheses with a leading space.
	Caveat string
}

// candidate is the snapshot from before a service's first change since some time.
type candidate struct {
	Snapshot

	// later is the snapshot from before the service's last update, if that is another one. It loses fewer writes, and only
	// the user knows whether the earlier updates were harmless, or have been undone already.
	later string
	// isUnstarted is set if the change is the current version, which has not reported a start.
	isUnstarted bool
}

// candidateSince returns false if there is no such snapshot, or if it was pruned.
func candidateSince(st *state.State, svc *clusterpb.Service, since time.Time) (_ candidate, ok bool) {
	list := slices.DeleteFunc(Snapshots(svc), func(s Snapshot) bool { return s.Unused || s.At.Before(since) })
	if len(list) == 0 {
		return candidate{}, false
	}
	c := candidate{Snapshot: list[0]}
	for _, s := range list[1:] {
		if !s.precedesRollback {
			c.later = s.Name
		}
	}
	precedesCurrent := recordBefore(svc, svc.GetSpecVersion()).GetSnapshot() == c.Name
	c.isUnstarted = precedesCurrent && !imageupdate.HasStarted(svc, st.TasksOf(svc.GetId()))
	return c, IsKept(svc, c.Name)
}

// caveatOf returns Restore.Caveat. Several of all candidates may share the snapshot.
func caveatOf(name string, all []candidate) string {
	sharing := slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return c.Name != name })
	last := slices.MaxFunc(sharing, func(a, b candidate) int { return cmp.Compare(a.later, b.later) })
	switch {
	case last.later != "":
		return " (that undoes several updates; to undo only the last one, use " + last.later + " instead)"
	case !slices.ContainsFunc(all, func(c candidate) bool { return !c.isUnstarted }): // another one may have the same volume
		return " (only if the new version has started, which no node has reported)"
	}
	return ""
}

// restoreCommands returns the commands that undo what has happened to the data of services, each since its own time.
func restoreCommands(st *state.State, since map[*clusterpb.Service]time.Time) (advice []Restore) {
	var all []candidate
	for svc, at := range since {
		if c, ok := candidateSince(st, svc, at); ok {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Name, b.Name)) })
	named := make(map[[2]string]bool) // by node and volume
	for _, c := range all {
		byNode := Volumes(st, c.spec)
		for _, id := range slices.Sorted(maps.Keys(byNode)) {
			rest := slices.DeleteFunc(byNode[id], func(name string) bool { return named[[2]string{id, name}] })
			for _, name := range rest {
				named[[2]string{id, name}] = true
			}
			if len(rest) > 0 {
				advice = append(advice, Restore{Command: restoreCommand(st, id, rest[0], c.Name), Caveat: caveatOf(c.Name, all)})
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

func asWarnings(all []Restore) (warnings []string) {
	for _, r := range all {
		warnings = append(warnings, `a rollback restores no data: to return to that version's data, and lose the later writes, run "`+r.Command+`"`+r.Caveat)
	}
	return warnings
}

// AfterRollback returns the commands that restore the matching data for a service whose last change was a rollback.
func AfterRollback(st *state.State, svc *clusterpb.Service) []Restore {
	if !rollout.IsRollback(svc.GetUpdate().GetState()) {
		return nil
	}
	return commandsFor(st, svc, rollout.Present(svc))
}

// commandsFor returns the commands that restore the data that a version of a service had last. They include the
// snapshots of the services that left the version with it, and of its stack's jobs.
func commandsFor(st *state.State, svc *clusterpb.Service, to *clusterpb.SpecRecord) []Restore {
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
