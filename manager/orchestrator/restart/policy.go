package restart

import (
	"fmt"
	"time"

	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/task/inplace"
	"github.com/muster/muster/internal/task/restartdelay"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Decision is the restart policy's result for a slot whose newest task exited on its own.
type Decision struct {
	// Again is set if the slot gets another task.
	Again bool
	// After is when that task may start.
	After time.Time
	// Attempt is the number of consecutive restarts, including this one. It is 0 after a reboot, and after the
	// clean run of a periodic service.
	Attempt uint32
	// Reason explains why the new task waits, or why there is no new task.
	Reason string
}

// Decide applies a restart policy to a slot whose newest task exited on its own. The policy comes from the "next"
// argument, which is the template of the replacement.
//
// The result depends on when the task exited and not on the current time. A decision not to restart a
// slot therefore never changes later.
func Decide(next slot.Template, s slot.Slot) Decision {
	policy, last := next.Spec.GetRestart(), s.Newest()
	switch policy.GetCondition() {
	case clusterpb.RestartPolicy_CONDITION_NONE:
		return Decision{Reason: "not restarted: the restart condition is none"}
	case clusterpb.RestartPolicy_CONDITION_ON_FAILURE:
		if last.GetStatus().GetState() == lifecycle.Complete {
			return Decision{Reason: "not restarted: it completed"}
		}
	case clusterpb.RestartPolicy_CONDITION_UNSPECIFIED, clusterpb.RestartPolicy_CONDITION_ANY:
	}
	if allowed := policy.GetMaxAttempts(); allowed > 0 && next.Restarted(last, slot.EndedAt(last)) >= allowed {
		return Decision{Reason: fmt.Sprintf("%s (not restarted: used up all %d restart attempts)", slot.Cause(last), allowed)}
	}
	attempt := uint32(1)
	if last.GetSpecVersion() == next.SpecVersion && !restartdelay.Resets(policy, last.GetAttempt(), slot.Uptime(last, slot.EndedAt(last))) {
		attempt = last.GetAttempt() + 1
	}
	if inplace.EndedWithHost(last) || last.GetStatus().GetState() == lifecycle.Complete && probation.IsCleanRun(last) {
		attempt = 0
	}
	delay := restartdelay.Of(policy, max(attempt, 1))
	return Decision{
		Again:   true,
		After:   slot.EndedAt(last).Add(delay),
		Attempt: attempt,
		Reason:  describe(delay, attempt, last),
	}
}

// AfterSuccess reports whether a policy restarts a task that exited with status 0.
func AfterSuccess(policy *clusterpb.RestartPolicy) bool {
	c := policy.GetCondition()
	return c != clusterpb.RestartPolicy_CONDITION_NONE && c != clusterpb.RestartPolicy_CONDITION_ON_FAILURE
}

// describe returns the cause of the task's exit, followed by the restart action. The cause comes first
// because listings truncate the text. The text contains no countdown, so it stays true over time.
// Clients compute the remaining delay from StartAfter.
func describe(delay time.Duration, attempt uint32, last *clusterpb.Task) string {
	summary := "restarts immediately"
	if delay > 0 {
		summary = "restarts after " + delay.Round(time.Millisecond).String()
	}
	if attempt > 1 {
		ends := "failures"
		if last.GetStatus().GetState() == lifecycle.Complete {
			ends = "exits"
		}
		summary += fmt.Sprintf(", %d %s in a row", attempt, ends)
	}
	return fmt.Sprintf("%s (%s)", slot.Cause(last), summary)
}
