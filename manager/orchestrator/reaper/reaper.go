package reaper

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/internal/firstcrash"
	"github.com/muster/muster/manager/internal/slotcache"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// orphanAfter is how long a node may be down before its tasks are marked as orphaned.
const orphanAfter = 24 * time.Hour

// Controller returns the reaper. Its keys are services.
func Controller() *control.Controller {
	cache := new(slotcache.Cache)
	return &control.Controller{
		Name:    "reaper",
		Keys:    control.ServiceKeys,
		KeysOf:  keysOf,
		Observe: cache.Observe,
		Plan: func(s *state.State, id string, now time.Time) ([]*raftpb.Change, time.Duration) {
			r := reaper{limit: limit(s.Cluster()), nodes: s.Node, now: now}
			var again time.Duration
			var changes []*raftpb.Change
			svc, exists := s.Service(id)
			marks := cache.Of(s, id)
			tasks, _ := marks.Unmarked()
			for _, sl := range slot.Group(slices.Values(tasks)) {
				pruned := r.pruneHistory(sl, svc.GetJob())
				changes = append(changes, pruned...)
				if len(pruned) == 0 {
					marks.Set(sl.Number, slotcache.Idle)
				}
			}
			for _, t := range tasks {
				if exists && r.awaitsNode(t) {
					continue
				}
				change, wait := r.finalize(t)
				if change != nil {
					changes = append(changes, change)
				}
				if change != nil || wait > 0 {
					marks.Set(t.GetSlot(), slotcache.None)
				}
				if wait > 0 && (again == 0 || wait < again) {
					again = wait
				}
			}
			// The changes queue the service again for the rest.
			return changes[:clustersize.Portion(len(changes), state.NodeCount(s))], again
		},
	}
}

func keysOf(s *state.State, ref state.Ref) []string {
	if ref.Kind == state.KindCluster { // the limit may have changed
		return control.ServiceKeys(s)
	}
	// Ignore the progress of live tasks. A new task, which can push an older one out of the history, has no node in its
	// first Ref.
	if ref.Kind == state.KindTask && ref.Node != "" {
		if t, ok := s.Task(ref.ID); ok && !slot.Stopped(t, s.Node) {
			return nil
		}
	}
	return control.ServicesOf(s, ref)
}

// limit returns how many tasks a slot keeps. A negative value keeps all.
func limit(c *clusterpb.Cluster) int {
	kept := int(spec.HistoryLimit(c.GetSpec()))
	if kept < 0 {
		return kept
	}
	return max(kept, 1)
}

type reaper struct {
	limit int
	nodes slot.Nodes
	now   time.Time
}

// awaitsNode reports whether a pod's task must be kept for as long as its node is down.
func (r reaper) awaitsNode(t *clusterpb.Task) bool {
	if !pod.IsKubernetes(t.GetSpec()) {
		return false
	}
	n, _ := r.nodes(t.GetNodeId())
	return lifecycle.Down(n) && lifecycle.Wanted(t) || kubepod.HoldsIdentity(t, n)
}

// finalize handles a task whose status will never be reported by a node. It returns the change that deletes the task or
// gives it a terminal state. If it is too early for that, it returns the remaining delay.
func (r reaper) finalize(t *clusterpb.Task) (*raftpb.Change, time.Duration) {
	stopped := slot.Stopped(t, r.nodes)
	if t.GetDesired() >= lifecycle.Remove {
		if stopped {
			// Deleting is safe even if the task's node is only down. When the node returns, it receives a full set of
			// assignments without the task, and therefore stops the task.
			return state.DeleteTask(t.GetId()), 0
		}
		return nil, 0
	}
	if !stopped || lifecycle.Ended(t.GetStatus().GetState()) {
		return nil, 0
	}
	if t.GetNodeId() == "" {
		if t.GetDesired() >= lifecycle.Shutdown {
			return r.observe(t, lifecycle.Shutdown, ""), 0
		}
		return nil, 0
	}
	n, ok := r.nodes(t.GetNodeId())
	if !ok {
		return r.observe(t, lifecycle.Orphaned, "its node was removed"), 0
	}
	if left := n.GetStatus().GetSince().AsTime().Add(orphanAfter).Sub(r.now); left > 0 {
		return nil, left
	}
	return r.observe(t, lifecycle.Orphaned, "its node was down for "+orphanAfter.String()), 0
}

func (r reaper) observe(t *clusterpb.Task, to clusterpb.TaskState, err string) *raftpb.Change {
	status := proto.CloneOf(t.GetStatus())
	if status == nil {
		status = new(clusterpb.TaskStatus)
	}
	status.State, status.Message, status.Err, status.At = to, "", err, timestamppb.New(r.now)
	status.Reason, status.Rejections = clusterpb.TaskStatus_REASON_UNSPECIFIED, nil
	return state.ObserveTask(t.GetId(), status)
}

// pruneHistory deletes a slot's exited tasks in excess of the history limit. In a job the limit applies to each run,
// and tasks are deleted with their run.
func (r reaper) pruneHistory(s slot.Slot, status *clusterpb.JobStatus) (changes []*raftpb.Change) {
	evidence := r.evidenceIn(s)
	seen := map[uint64]int{0: len(evidence)} // by run
	for _, t := range s.Tasks {
		if slices.Contains(evidence, t) {
			continue
		}
		seen[t.GetRun()]++
		keep := r.limit < 0 || seen[t.GetRun()] <= r.limit
		if status != nil {
			// Keep a completed task as long as its run is recorded. Otherwise the slot would run again.
			keep = (keep || t.GetStatus().GetState() == lifecycle.Complete) && job.Find(status, t.GetRun()) != nil
		}
		if !keep && lifecycle.Ended(t.GetStatus().GetState()) {
			changes = append(changes, state.DeleteTask(t.GetId()))
		}
	}
	return changes
}

// evidenceIn returns the first crash of a slot's latest crash loop and the task before it, as far as the history has room for
// them beside the loop's last crash and the tasks after it.
func (r reaper) evidenceIn(s slot.Slot) []*clusterpb.Task {
	first, last := firstcrash.LatestStreak(s)
	room := r.limit - 1 - max(last, 1)
	if first < 0 || room <= 0 {
		return nil
	}
	return s.Tasks[first:min(first+2, first+room, len(s.Tasks))]
}
