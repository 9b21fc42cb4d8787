package fill

import (
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// pause stops all tasks and keeps their slots, so that the service resumes with the same slot
// numbers. Volume names may contain those numbers.
func (p planner) pause(slots []slot.Slot) (changes []*raftpb.Change) {
	const reason = kubepod.Paused
	for _, s := range slots {
		for _, t := range s.Wanted() {
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, reason))
		}
		if !spec.IsJob(p.svc.GetSpec()) && !kubepod.IsBare(p.svc) && lifecycle.EndedByItself(s.Newest().GetStatus().GetState()) {
			// The restart policy looks at the slot's newest task, and might therefore leave the slot empty when the
			// service resumes. To prevent that, add a task that never starts. The added task becomes the newest task,
			// which resets the slot's restart history.
			t := slot.TemplateFor(p.svc, s).Task(p.id(), s, p.now)
			t.Desired, t.DesiredReason = lifecycle.Shutdown, reason
			changes = append(changes, state.CreateTask(t))
		}
	}
	return changes
}
