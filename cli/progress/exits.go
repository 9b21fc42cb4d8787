package progress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// minWork is how long a process must run before an exit with status 0 suggests that it has done its work.
const minWork = 1500 * time.Millisecond

// errKeepsExiting ends the wait for a service whose process starts, but does not stay up.
var errKeepsExiting = errors.New("its container keeps exiting")

// exitWatch is the state of [follower.checkExits].
type exitWatch struct {
	// noted is set once an exit has been explained, and logs has the log lines that were shown.
	noted bool
	logs  []string
	// askedAt is when the service's peers were last listed.
	askedAt time.Time
}

// checkExits shows the logs of a slot at its second exit in a row. It returns errKeepsExiting once the process cannot be
// waiting for another service, or at the progress deadline. A rollout has its own failure action, and the commands that
// return a job's exit status wait for it.
func (f *follower) checkExits(ctx context.Context, now time.Time) error {
	s := f.seen.GetService().GetSpec()
	isLimited := s.GetTask().GetRestart().GetMaxAttempts() > 0 // the wait ends with the last attempt
	if !rollout.IsOver(f.report.Phase) || f.opts.ExitStatus || f.report.Job && isLimited {
		return nil
	}
	own := replicasOf(f.seen.GetTasks(), now)
	i := slices.IndexFunc(own, func(r replica) bool { return f.keepsExiting(r, now) })
	if i < 0 {
		return nil
	}
	r := own[i]
	if !f.exits.noted && !f.opts.Quiet {
		f.drawer.note(f.describeExit(ctx, r.Exited))
	}
	isOverdue := now.Sub(f.startedAt) >= spec.ProgressDeadline(s.GetUpdate())
	mayRecover := isLimited || hasWorked(r.Exited, now)
	if !isOverdue && (mayRecover || f.mayBeWaiting(ctx, r, own, now)) {
		return nil
	}
	fmt.Fprint(f.env.Err, f.describeExit(ctx, r.Exited))
	err := fmt.Errorf("service %s: %w (%s); the cluster keeps retrying", f.name, errKeepsExiting, exitCause(r.Exited))
	if isCleanExit(r.Exited) {
		return fmt.Errorf("%w. %s", err, finding.CleanExitRemedy(s))
	}
	return err
}

// keepsExiting reports whether a slot does not serve, and has repeatedly exited too soon for the wait to succeed.
func (f *follower) keepsExiting(r replica, now time.Time) bool {
	svc := f.seen.GetService()
	if r.Count < 2 || r.Exited == nil || r.awaitsNextRun || failedToStart(r.Exited) || lifecycle.Serving(r.task) {
		return false
	}
	isCurrent := r.Exited.GetSpecVersion() == svc.GetSpecVersion() && r.Exited.GetRun() == f.opts.Run
	return isCurrent && lifecycle.Uptime(r.Exited, now) <= spec.Monitor(svc.GetSpec().GetUpdate())
}

// mayBeWaiting reports whether a slot may exit only because something else has not started yet. own has all slots of
// its service.
func (f *follower) mayBeWaiting(ctx context.Context, r replica, own []replica, now time.Time) bool {
	// The change's time is from the leader's clock, like the task's. The user may have fixed the cause of an exit that
	// precedes the wait.
	isEarly := r.lastStart().Before(f.seen.GetService().GetUpdatedAt().AsTime().Add(startGrace))
	isOld := slices.ContainsFunc(f.first.GetTasks(), func(t *clusterpb.Task) bool { return attemptOf(t) == attemptOf(r.task) })
	if isEarly || isOld || !haveSettled(own) || now.Sub(f.exits.askedAt) < time.Second {
		return true
	}
	f.exits.askedAt = now
	tasks, err := f.peerTasks(ctx)
	return err != nil || !haveSettled(append(replicasOf(tasks, now), own...))
}

// describeExit returns the cause and the last log lines of an exit, or "" if the same lines have been shown.
func (f *follower) describeExit(ctx context.Context, t *clusterpb.Task) string {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	lines, err := f.tail(ctx, t.GetId())
	if f.exits.noted && slices.Equal(lines, f.exits.logs) {
		return ""
	}
	f.exits.noted, f.exits.logs = true, lines
	var text strings.Builder
	fmt.Fprintf(&text, "task %s.%s (%s) on %s: %s\n", f.name, id.Short(pod.Slot(t)), id.Short(t.GetId()),
		command.Printable(f.nodeName(t.GetNodeId())), exitCause(t))
	writeLogs(&text, lines, err)
	return text.String()
}

func exitCause(t *clusterpb.Task) string {
	return command.Printable(cmp.Or(t.GetStatus().GetErr(), "exit status 0"))
}

// isCleanExit reports whether a process has exited by itself with status 0.
func isCleanExit(t *clusterpb.Task) bool {
	hasStatusZero := pod.MainStatus(t.GetStatus()).GetState() == pod.Exited && pod.ExitCode(t.GetStatus()) == 0
	return t.GetStatus().GetState() == lifecycle.Complete || hasStatusZero && !wasKilled(t)
}

// hasWorked reports whether a task may be a worker that exits by design. Its next run may be long enough to converge.
func hasWorked(t *clusterpb.Task, now time.Time) bool {
	c := pod.MainStatus(t.GetStatus())
	lifetime := max(lifecycle.Uptime(t, now), c.GetFinishedAt().AsTime().Sub(c.GetStartedAt().AsTime()))
	return isCleanExit(t) && lifetime >= minWork
}
