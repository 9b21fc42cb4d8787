package judge

import (
	"fmt"
	"time"

	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/task/inplace"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// minCrashNotice is the shortest time for which a crash after an update is reported.
const minCrashNotice = time.Minute

// crashAfterUpdate diagnoses a version that crashes soon after its rollout has completed. The rule for crash loops would
// wait for the second crash of a slot, which may be many minutes away. Here, the first crashes of two slots suffice, or
// the first crash in a service with one or two slots.
func (c *Case) crashAfterUpdate() (first taskDiagnosis, found bool) {
	if !rollout.IsOver(c.service.GetUpdate().GetState()) || !c.wasJustUpdated() {
		return first, false
	}
	var slots, crashes int
	for _, s := range slot.Group(c.state.TasksOf(c.service.GetId())) {
		t := currentTask(s)
		if !lifecycle.Wanted(t) {
			continue
		}
		slots++
		crashed := lastCrash(c.state, t)
		// As in a crash loop, the replacement has recovered once it has run twice as long.
		notice := min(max(minCrashNotice, 2*lifetime(crashed)), probation.Max)
		if crashed == nil || crashed.GetSpecVersion() != c.service.GetSpecVersion() || c.now.Sub(slot.EndedAt(crashed)) >= notice {
			continue
		}
		crashes++
		if first.witness == nil || slot.EndedAt(crashed).Before(slot.EndedAt(first.witness)) {
			first = taskDiagnosis{finding: diagnoseExit(c.state, crashed), task: t, witness: crashed}
		}
	}
	first.text += fmt.Sprintf("; %d of %d tasks have crashed since the update", crashes, slots)
	return first, crashes > 1 || crashes == 1 && slots <= 2
}

// lastCrash returns the latest crash of t or of a predecessor with its spec, or nil. It skips the tasks that ended
// otherwise, because a move, a lost node or a reboot is neither a crash nor a recovery.
func lastCrash(st *state.State, t *clusterpb.Task) *clusterpb.Task {
	for range maxListed {
		if failed := inplace.LastFailure(t); isCrash(failed) {
			return failed
		}
		before, ok := st.Task(t.GetPredecessor())
		if !ok || before.GetSpecVersion() != t.GetSpecVersion() {
			break
		}
		if isCrash(before) {
			return before
		}
		t = before
	}
	return nil
}

// isCrash reports whether t has failed and a process is to blame: a lost node or a reboot leaves no exit code.
func isCrash(t *clusterpb.Task) bool {
	status, i := t.GetStatus(), culprit(t)
	process := pod.StatusAt(status, i)
	isToBlame := process.GetExitCode() > 0 || process.GetOomKilled() || failing(pod.Health(status, i))
	return status.GetState() == lifecycle.Failed && isToBlame
}

// crashingUpdate returns the finding of [Case.crashAfterUpdate], or nil.
func (l *serviceLister) crashingUpdate() *clusterpb.Finding {
	f, found := l.crashAfterUpdate()
	if !found {
		return nil
	}
	l.followed = f.witness
	return l.entry(f.finding, f.witness.GetStatus().GetAppliedAt())
}
