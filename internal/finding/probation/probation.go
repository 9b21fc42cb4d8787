// Package probation defines when a restarted task has recovered, for "service why" and the dashboard. The task must
// first run for a probation period. Otherwise a crash loop would look healthy between two crashes.
package probation

import (
	"time"

	"github.com/muster/muster/internal/task/inplace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// The limits of the probation period.
const (
	Min = 10 * time.Second
	Max = 10 * time.Minute
)

// IsCrashLoop reports whether consecutive exits are a crash loop rather than isolated failures. lifetime is how long the
// last of these tasks ran.
func IsCrashLoop(exits int, lifetime time.Duration) bool { return exits > 1 && lifetime < Max }

// ImmediateExit is the lifetime below which a process has done no work.
const ImmediateExit = 1500 * time.Millisecond

// periodicDelay is the restart delay from which a restart policy serves as a schedule.
const periodicDelay = 30 * time.Second

// HasWorked reports whether a process ran long enough that an exit with status 0 is not a crash. A server has to run
// longer, because each exit interrupts its clients.
func HasWorked(lifetime time.Duration, isServer bool) bool {
	return lifetime >= Min || lifetime >= ImmediateExit && !isServer
}

// Loop describes a crash loop of a task or a standalone container.
type Loop struct {
	// Process is the last one that exited, and Lifetime is how long it ran. Age is the age of the workload.
	Process       *clusterpb.ContainerStatus
	Lifetime, Age time.Duration
	// IsPublished is set for a published port or a route. Listens is set for any port.
	IsPublished, Listens, HasDependencies bool
}

// Excuse returns the reason why a loop shows no harm, as a continuation of "keeps exiting", or "".
func (l Loop) Excuse() string {
	const firstSignalStatus = 128
	switch code := l.Process.GetExitCode(); {
	case l.HasDependencies && l.Age < time.Minute: // many applications exit until their database is initialized
		return ", and may be waiting for a dependency"
	case l.IsPublished, l.Process.GetOomKilled(), code >= firstSignalStatus:
	case code == 0 && l.Lifetime < ImmediateExit: // a setup step
		return " with status 0"
	case l.Lifetime >= time.Minute && !l.Listens: // a queue worker at its limits
		return " after a minute or more"
	}
	return ""
}

// ExitedByDesign reports whether a task's latest exit, which may have been in place, had status 0 and followed real work.
func ExitedByDesign(t *clusterpb.Task) bool {
	status := t.GetStatus()
	process := pod.MainStatus(status)
	isServer := len(t.GetPorts()) > 0 || len(process.GetListenedPorts()) > 0
	if neverListened := len(process.GetSilentPorts()) > 0 && len(process.GetListenedPorts()) == 0; neverListened {
		return false
	}
	if status.GetState() != lifecycle.Complete {
		exit, i := pod.LastExit(status)
		if lifecycle.Ended(status.GetState()) || exit.GetUnhealthy() || exit.GetRebooted() {
			return false
		}
		process = inplace.Exited(pod.StatusAt(status, i))
	}
	if process.GetStartedAt() == nil || process.GetExitCode() != 0 || process.GetOomKilled() {
		return false
	}
	lifetime := process.GetFinishedAt().AsTime().Sub(process.GetStartedAt().AsTime())
	return !isServer && HasSchedule(t) || HasWorked(lifetime, isServer)
}

// Exits describes the consecutive exits that precede a task in its slot.
type Exits struct {
	// Count is the number of consecutive exits.
	Count int
	// Truncated is set if the task history ends before the first of these exits, so that Count is a lower bound.
	Truncated bool
	// Exited is the last task that exited. It is nil if it is no longer in the task history.
	Exited *clusterpb.Task
}

// Applies reports whether a task has been restarted, in place or as a new task, and is young enough to be part of a crash
// loop.
func Applies(t *clusterpb.Task, now time.Time) bool {
	return (t.GetAttempt() > 0 || inplace.LastFailure(t) != nil) && lifecycle.Wanted(t) && lifecycle.Uptime(t, now) < Max
}

// Check returns the exits that precede t, and whether t has run long enough since. lookup finds a task in the history.
// Task.attempt alone reveals only fast crash loops, because the restart policy resets it after a run of a few seconds.
func Check(t *clusterpb.Task, lookup func(id string) (*clusterpb.Task, bool), now time.Time) (e Exits, recovered bool) {
	return check(t, lookup, now, ExitedByDesign)
}

// AllExits is like [Check], but also counts the exits by design. They too can keep a service from converging.
func AllExits(t *clusterpb.Task, lookup func(id string) (*clusterpb.Task, bool), now time.Time) Exits {
	e, _ := check(t, lookup, now, func(*clusterpb.Task) bool { return false })
	return e
}

func check(
	t *clusterpb.Task, lookup func(id string) (*clusterpb.Task, bool), now time.Time, ignores func(*clusterpb.Task) bool,
) (e Exits, recovered bool) {
	if failed := inplace.LastFailure(t); failed != nil {
		if ignores(t) {
			return e, true
		}
		return checkInPlace(t, failed, now)
	}
	for next := t; next.GetAttempt() > 0; {
		before, ok := lookup(next.GetPredecessor())
		if !ok || !lifecycle.EndedByItself(before.GetStatus().GetState()) {
			e.Count += int(next.GetAttempt())
			e.Truncated = next.GetRestarted() > next.GetAttempt()
			break
		}
		if ignores(before) {
			break
		}
		e.Count++
		if e.Exited == nil {
			e.Exited = before
		}
		if before.GetSpecVersion() != next.GetSpecVersion() || lifecycle.Uptime(before, now) >= Max {
			break
		}
		next = before
	}
	return e, lifecycle.Uptime(t, now) >= e.period(t, now)
}

// checkInPlace is [Check] for a task with a failure from [inplace.LastFailure].
func checkInPlace(t, failed *clusterpb.Task, now time.Time) (e Exits, recovered bool) {
	if inplace.EndedWithHost(failed) {
		return e, true
	}
	e = Exits{Count: int(failed.GetAttempt()) + 1, Exited: failed}
	return e, lifecycle.Uptime(t, now) >= e.period(t, now)
}

// Failure returns t if it has failed. Otherwise it returns the result of [inplace.LastFailure], or nil if t has recovered
// or completed since.
func Failure(t *clusterpb.Task, now time.Time) *clusterpb.Task {
	state := t.GetStatus().GetState()
	if lifecycle.IsFailure(state) {
		return t
	}
	if failed := inplace.LastFailure(t); failed != nil && state != lifecycle.Complete && !ExitedByDesign(t) {
		if _, recovered := checkInPlace(t, failed, now); !recovered {
			return failed
		}
	}
	return nil
}

// period returns how long t must run to count as recovered. In a crash loop, that is twice as long as its predecessor.
func (e Exits) period(t *clusterpb.Task, now time.Time) time.Duration {
	switch lifetime := lifecycle.Uptime(e.Exited, now); {
	case e.Count == 0, e.Exited.GetStatus().GetState() == lifecycle.Rejected && t.GetRunningAt() != nil:
		return 0
	case !IsCrashLoop(e.Count, lifetime):
		return Min
	case e.Exited == nil:
		// The restart delay is an upper bound for the predecessor's lifetime. After a longer run, Task.attempt would be 1.
		return min(max(Min, t.GetStartAfter().AsTime().Sub(t.GetCreatedAt().AsTime())), Max)
	default:
		return min(max(Min, 2*lifetime), Max)
	}
}
