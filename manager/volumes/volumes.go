// Package volumes advances volume moves through their phases and stops tasks whose volume is moved,
// drained or superseded. The replacements are created as for any other stopped task, and wait in the scheduler until
// the volume is available. See DESIGN.md.
package volumes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/volume/lease/grant"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// onlyKey is the controller's only work-queue key. One pass handles all volumes, because few volumes move or drain at a
// time.
const onlyKey = "volumes"

// Controller returns the controller of volumes.
func Controller() *control.Controller { return ControllerWith(grant.NewLedger()) }

// ControllerWith is like [Controller], for a leader that grants leases. Automatic failovers wait for its grants.
func ControllerWith(grants *grant.Ledger) *control.Controller {
	return &control.Controller{
		Name:   "volumes",
		Keys:   func(*state.State) []string { return []string{onlyKey} },
		KeysOf: keysOf,
		Plan: func(s *state.State, _ string, now time.Time) ([]*raftpb.Change, time.Duration) {
			return plan(s, grants.Remaining, now)
		},
	}
}

// keysOf ignores tasks without volumes, which account for most changes.
func keysOf(s *state.State, ref state.Ref) []string {
	if ref.Kind == state.KindTask {
		t, ok := s.Task(ref.ID)
		if n, _ := s.Node(t.GetNodeId()); ok && len(spec.VolumesOf(t, n)) == 0 {
			return nil
		}
	}
	return []string{onlyKey}
}

func plan(s *state.State, remaining func(*clusterpb.Volume) time.Duration, now time.Time) (changes []*raftpb.Change, again time.Duration) {
	tasks := sync.OnceValue(func() map[string][]*clusterpb.Task { return state.VolumeTasks(s) })
	moves := make(map[string][]*clusterpb.Volume)
	for v := range s.Volumes() {
		changes = append(changes, evict(s, v, tasks)...)
		if m := v.GetMove(); volume.Moving(m) {
			moves[m.GetId()] = append(moves[m.GetId()], v)
		}
	}
	for _, moveID := range slices.Sorted(maps.Keys(moves)) {
		m := newMove(s, moves[moveID], tasks)
		if reason := m.failure(now); reason != "" {
			changes = append(changes, state.AdvanceVolumeMove(m.VolumeMove, volume.Failed, reason))
		} else if left := m.leaseLeft(remaining); left > 0 {
			again = min(cmp.Or(again, left), left)
		} else if !slices.ContainsFunc(m.volumes, m.waitsFor) {
			changes = append(changes, m.advance())
		} else if left, bounded := m.downtimeLeft(now); bounded {
			again = min(cmp.Or(again, left), left)
		}
	}
	return changes, again
}

// evict stops the tasks that may no longer use their copy of a volume.
func evict(s *state.State, v *clusterpb.Volume, tasks func() map[string][]*clusterpb.Task) []*raftpb.Change {
	if cause := volume.Evicts(v); cause != "" {
		reason := fmt.Sprintf("its volume %s %s", v.GetId(), cause)
		if volume.FailingOver(v) && !movekind.RulesOf(v.GetMove()).NeedsSource {
			return fence(s, v.GetMove(), tasks()[v.GetId()], reason)
		}
		return stop(tasks()[v.GetId()], reason)
	}
	stale := onSupersededCopy(s, v)
	changes := stop(stale, "another copy of its volume "+v.GetId()+" was chosen")
	for _, t := range stale {
		if isUnreachable(s, t) {
			changes = append(changes, orphan(t))
		}
	}
	return changes
}

// onSupersededCopy returns the tasks that need the volume's current data but are on a node with a superseded copy.
func onSupersededCopy(s *state.State, v *clusterpb.Volume) (tasks []*clusterpb.Task) {
	for _, c := range v.GetCopies() {
		if c.GetMissing() {
			continue
		}
		for t := range s.TasksOn(c.GetNodeId()) {
			if svc, _ := s.Service(t.GetServiceId()); slices.Contains(spec.VolumesOf(t, nil), v.GetId()) && spec.FollowsVolume(svc, t, v.GetId(), v) {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks
}

func stop(tasks []*clusterpb.Task, reason string) (changes []*raftpb.Change) {
	for _, t := range tasks {
		if lifecycle.Wanted(t) {
			changes = append(changes, state.SetDesired(t.GetId(), lifecycle.Shutdown, reason))
		}
	}
	return changes
}
