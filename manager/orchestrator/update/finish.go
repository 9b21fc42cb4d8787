package update

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/task/undo"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// tooManyFailures reports whether the share of failed slots exceeds the maximum failure ratio. The share is relative to
// all slots that the rollout has to change or, in the canary phase, to the canaries.
func (p *planner) tooManyFailures() bool {
	failed, of := rollout.Failed(p.status), p.status.GetSlots()
	if p.inCanaryPhase() {
		of = uint32(len(p.status.GetProgress()))
	} else if p.cfg.GetFailureAction() == clusterpb.UpdateConfig_FAILURE_ACTION_CONTINUE {
		return false
	}
	return failed > 0 && float64(failed)/float64(max(of, 1)) > p.cfg.GetMaxFailureRatio()
}

// applyFailureAction applies the configured failure action. Regardless of that setting, a failure in the canary phase
// causes a rollback, and a failed rollback never causes another rollback.
func (p *planner) applyFailureAction() {
	reason := p.firstFailure()
	wanted := p.inCanaryPhase() || p.cfg.GetFailureAction() == clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK
	if wanted && p.mayBeBlameless() {
		reason += "; it has a writable volume, so it is not rolled back"
	} else if wanted && !rollout.IsRollback(p.status.GetState()) {
		if p.back = rollout.Retreat(p.svc); p.back != nil {
			p.back.Spec = undo.Spec(p.svc, p.back)
			verdict := p.status.GetTraffic()
			p.status = rollout.TurnBack(p.status, reason, p.now)
			if verdict.GetResult() == clusterpb.TrafficVerdict_RESULT_FAILED {
				p.status.Traffic = verdict
			}
			return
		}
		reason += "; there is no earlier spec to roll back to"
	}
	p.status = rollout.GiveUp(p.status, reason)
}

func (p *planner) firstFailure() string {
	for _, e := range p.status.GetProgress() {
		switch {
		case !e.GetFailed() || e.GetErr() == "": // some failed slots have no reason; see maxReasons
		case e.GetNodeId() != "":
			n, _ := p.nodes.Node(e.GetNodeId())
			return fmt.Sprintf("task %s on %s: %s", id.Short(e.GetTaskId()), cmp.Or(lifecycle.NodeName(n), e.GetNodeId()), e.GetErr())
		case e.GetTaskId() != "":
			return fmt.Sprintf("task %s of slot %d: %s", id.Short(e.GetTaskId()), e.GetSlot(), e.GetErr())
		default:
			return fmt.Sprintf("slot %d: %s", e.GetSlot(), e.GetErr())
		}
	}
	return "too many failures"
}

// complete marks the rollout as completed once all of its work is done and its bake time is over.
func (p *planner) complete() {
	if !p.isFinished() || p.awaitsLastVerdict() {
		return
	}
	if isEmpty := p.svc.GetSpec().GetReplicated() != nil && spec.Replicas(p.svc.GetSpec()) == 0; isEmpty && p.svc.GetPrerequisites() != nil {
		p.status.Blocked = p.unmet // until then, a scale-up gets the previous version
		return
	}
	if end := p.bakeEnd(); end.After(p.now) {
		p.status.BakeEndsAt = timestamppb.New(end)
		p.wake(end)
		return
	}
	p.status.BakeEndsAt = nil
	p.status = rollout.Complete(p.status, p.now)
}

// bakeEnd returns the end of the bake time, which follows the monitor period of the last new task. It is the zero time
// if there is no bake time or no new task.
//
// A task that is moved or lost with its node does not postpone the end. A crash does, if it fails no slot.
func (p *planner) bakeEnd() (end time.Time) {
	bake := p.cfg.GetBake().AsDuration()
	if bake == 0 || rollout.IsRollback(p.status.GetState()) {
		return end
	}
	for _, e := range p.status.GetProgress() {
		if at := e.GetRunningAt(); at != nil && !e.GetFailed() {
			since := latest(at.AsTime(), p.status.GetResumedAt().AsTime())
			end = latest(end, since.Add(spec.Monitor(p.cfg)+bake))
		}
	}
	crashed := slices.ContainsFunc(p.tasks, func(t *clusterpb.Task) bool {
		return t.GetSpecVersion() == p.svc.GetSpecVersion() && t.GetCrashedAt() != nil
	})
	if planned := p.status.GetBakeEndsAt(); planned != nil && planned.AsTime().Before(end) && !crashed {
		return planned.AsTime()
	}
	return end
}

// isFinished reports whether every slot exists and is done, and old tasks remain only in failed slots.
func (p *planner) isFinished() bool {
	unfinished := func(e *clusterpb.SlotUpdate) bool {
		if p.waitsOutFailures() { // a failure could only hold back further slots, so the last periods need not elapse
			_, released := p.pace.ReleasedAt(e)
			return !released
		}
		return e.GetDoneAt() == nil
	}
	if slices.ContainsFunc(p.status.GetProgress(), unfinished) || len(p.waiting()) > 0 || slices.ContainsFunc(p.all, p.awaitsUser) {
		return false
	}
	if _, missing := slot.Differ(p.svc, p.all, p.nodes); len(missing) > 0 {
		return false
	}
	for _, s := range p.slots {
		released := rollout.Progress(p.status, s.Number).GetFailed() || len(p.outdated(s)) == 0
		if !released || len(s.Wanted()) == 0 && !p.givenUp(s) {
			return false
		}
	}
	return true
}
