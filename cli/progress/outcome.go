package progress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/rollout"
)

const (
	// tailLines is how many log lines of a failed task are shown.
	tailLines = 10
	// maxDeferred is how many pending slots are listed one by one.
	maxDeferred = 5
	// explainTimeout limits the queries that explain a failure.
	explainTimeout = 5 * time.Second
)

// outcome converts the verdict to the command's result.
func (f *follower) outcome(ctx context.Context) error {
	if f.report.Unrouted {
		fmt.Fprintf(f.env.Err, "%s: not all nodes confirmed within %s that they route to the current tasks; see \"muster node doctor\"\n", f.name, converge.RouteLimit)
	}
	f.warnDeferred()
	f.warnSilent()
	if summary := human.Traffic(f.report.Traffic); summary != "" && !f.opts.Quiet {
		fmt.Fprintf(f.env.Err, "%s: traffic: %s\n", f.name, summary)
	}
	switch f.report.Verdict {
	case converge.Converged, converge.Waiting:
		if f.firstStarts.err != nil {
			return f.firstStarts.err
		}
		if rollout.IsPaused(f.report.Phase) {
			f.env.Warn(fmt.Sprintf("service %s: %s; %s", f.name, stillPaused, f.remedies()))
		} else if !f.opts.Quiet {
			fmt.Fprintf(f.env.Err, "%s: %s\n", f.name, convergedMessage(f.report))
		}
		return nil
	case converge.Canary:
		summary := "the canaries are running; promote them"
		if f.report.Desired == 0 {
			summary = "it has no replicas, so its canaries start once it is scaled up; continue the update without them"
		}
		if !f.opts.Quiet {
			fmt.Fprintf(f.env.Err, "%s: %s with \"muster service promote %s\", or roll back with %q\n", f.name, summary, f.name, f.rollbackCommand())
		}
		return nil
	case converge.RolledBack:
		return f.rolledBack(ctx)
	case converge.Paused:
		return f.paused(ctx)
	case converge.Superseded:
		return fmt.Errorf("service %s: superseded by %s", f.name, successor(f.opts.Goal, f.seen.GetService()))
	case converge.Flawed:
		if svc := f.seen.GetService(); guard.HasMoreErrors(svc) && rollout.Failed(svc.GetUpdate()) == 0 {
			return f.worse()
		}
		f.explain(ctx)
		return fmt.Errorf("service %s%s", f.name, f.message())
	case converge.Ended:
		return f.ended(ctx)
	case converge.Removed:
	}
	return fmt.Errorf("service %s was removed while waiting for it", f.name)
}

// ended is the outcome of a service whose tasks will not be restarted.
func (f *follower) ended(ctx context.Context) error {
	if f.report.Failure.TaskID == "" {
		if !f.opts.Quiet {
			fmt.Fprintf(f.env.Err, "%s: its tasks have exited and will not be restarted\n", f.name)
		}
		return nil
	}
	f.explain(ctx)
	if !f.report.Job { // repeating a deploy retries a job, but not a service that has used up its restarts
		fmt.Fprintf(f.env.Err, "after fixing the cause, run \"muster service restart %s\"\n", f.name)
	}
	err := fmt.Errorf("service %s: tasks failed and will not be restarted", f.name)
	if status := f.report.Failure.Status; f.opts.ExitStatus && status > 0 {
		return &command.StatusError{Status: status, Err: err}
	}
	return err
}

// warnDeferred reports the slots that still have no node, even with --quiet.
func (f *follower) warnDeferred() {
	slots := deferred(f.report)
	for _, s := range slots[:min(len(slots), maxDeferred)] {
		f.env.Warn(fmt.Sprintf("%s.%s is still pending, as before the update: %s", f.name, s.Name, command.Printable(s.Reason)))
	}
	if more := len(slots) - maxDeferred; more > 0 {
		f.env.Warn(fmt.Sprintf("%s has %d more pending slots; see \"muster service ps %[1]s\"", f.name, more))
	}
}

// warnSilent reports running tasks that reject every connection, or else the ports that no task has opened again. It does so
// even with --quiet.
func (f *follower) warnSilent() {
	silent := slices.DeleteFunc(slices.Clone(f.report.Slots), func(s converge.Slot) bool { return s.SilentPorts == "" })
	switch closed, open := f.closedPorts(); {
	case len(silent) == len(f.report.Slots) && len(silent) > 0:
		f.env.Warn(fmt.Sprintf("%s: nothing listens on %s in %d of %d tasks, so connections to them fail; unless they are still starting, check the target port, and see \"muster service logs %[1]s\"",
			f.name, silent[0].SilentPorts, len(silent), len(f.report.Slots)))
	case len(silent) > 0:
		f.env.Warn(fmt.Sprintf("%s: nothing listens on %s in %d of %d tasks; unless they are standbys, see \"muster service logs %[1]s\"",
			f.name, silent[0].SilentPorts, len(silent), len(f.report.Slots)))
	case len(closed) > 0 && f.report.Verdict == converge.Converged:
		f.env.Warn(fmt.Sprintf("%s now %s, so connections there fail", f.name, listening.Contrast(open, closed)))
	}
}

// closedPorts returns the ports that earlier tasks had open and no serving task has, and the ports that are open.
func (f *follower) closedPorts() (closed, open []uint32) {
	for _, t := range f.seen.GetTasks() {
		if lifecycle.Serving(t) {
			closed, open = listening.Union(closed, listening.Missed(t)), listening.Union(open, listening.Open(t))
		}
	}
	return listening.Without(closed, open), open
}

func deferred(r converge.Report) []converge.Slot {
	return slices.DeleteFunc(slices.Clone(r.Slots), func(s converge.Slot) bool { return !s.Deferred })
}

// convergedMessage returns the message for a service that has reached its desired state.
func convergedMessage(r converge.Report) string {
	switch {
	case r.Idle:
		return r.Message
	case r.Job:
		return "complete"
	case r.Desired == 0 && r.Global:
		return "converged; it has no tasks until a node is eligible"
	case r.Desired == 0:
		return "converged; it has no replicas, so its spec is untested"
	case len(deferred(r)) > 0:
		return "converged; " + count(r)
	default:
		return "converged"
	}
}

// interrupted returns the error for Ctrl-C. The cluster still applies the requested change.
func (f *follower) interrupted() error {
	return &command.StatusError{Status: command.ExitInterrupted, Err: fmt.Errorf(
		"interrupted: service %s keeps converging in the background; see \"muster service ps %s\"", f.name, f.name)}
}

// timedOut reports a wait that took too long.
func (f *follower) timedOut(ctx context.Context, err error) error {
	// The wait's context has expired, so query with a context that is not canceled.
	f.explain(context.WithoutCancel(ctx))
	reason := fmt.Sprintf("not converged in %s", f.opts.Timeout)
	if f.opts.Timeout == 0 {
		reason = strings.TrimSuffix(err.Error(), ": "+errTimeout.Error())
	}
	return &command.StatusError{Status: command.ExitTimeout, Err: fmt.Errorf(
		"service %s: %s (%s); it keeps converging in the background, see \"muster service ps %s\"",
		f.name, reason, count(f.report), f.name)}
}

// explain shows the error and the last log lines of the task that failed. If no task failed, it shows why a slot is
// still waiting.
func (f *follower) explain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	failure := f.report.Failure
	if failure.TaskID == "" {
		f.showWaitingSlot()
		return
	}
	location := ""
	if failure.NodeID != "" {
		location = " on " + f.nodeName(failure.NodeID)
	}
	fmt.Fprintf(f.env.Err, "task %s.%s (%s)%s: %s\n", f.name, failure.Slot, id.Short(failure.TaskID), command.Printable(location), command.Printable(failure.Err))
	if endedAt := f.endedEarlier(failure.TaskID); endedAt != nil {
		fmt.Fprintf(f.env.Err, "that failure is from %s, before this command\n", strings.ToLower(human.Ago(endedAt, time.Now())))
	}
	lines, err := f.tail(ctx, failure.TaskID)
	writeLogs(f.env.Err, lines, err)
}

// writeLogs prints the result of [follower.tail].
func writeLogs(w io.Writer, lines []string, err error) {
	if len(lines) > 0 {
		fmt.Fprintln(w, "last log lines:")
	}
	for _, line := range lines {
		fmt.Fprintf(w, "  | %s\n", line)
	}
	if err != nil {
		fmt.Fprintf(w, "cannot read its logs: %s\n", command.Text(err))
	}
}

// endedEarlier returns when a task ended, if that was before the wait began. Otherwise it returns nil.
func (f *follower) endedEarlier(taskID string) *timestamppb.Timestamp {
	i := slices.IndexFunc(f.first.GetTasks(), func(t *clusterpb.Task) bool { return t.GetId() == taskID })
	if i < 0 {
		return nil
	}
	if status := f.first.GetTasks()[i].GetStatus(); lifecycle.Ended(status.GetState()) && !status.GetAppliedAt().AsTime().After(f.startedAt) {
		return status.GetAppliedAt()
	}
	return nil
}

// showWaitingSlot shows the first unfinished slot that reports why it is not running. It skips deferred slots, which
// have had no node since before the rollout.
func (f *follower) showWaitingSlot() {
	for _, s := range f.report.Slots {
		if !s.Done && !s.Deferred && s.Reason != "" {
			fmt.Fprintf(f.env.Err, "%s\n", view{f.name, f.nodeName}.slot(s))
			return
		}
	}
}

// tail fetches the last log lines of a task.
func (f *follower) tail(ctx context.Context, task string) (lines []string, err error) {
	stream, err := f.api.logs.SubscribeLogs(ctx, &controlpb.SubscribeLogsRequest{TaskIds: []string{task}, Options: &logspb.LogOptions{Tail: tailLines}})
	if err != nil {
		return nil, err
	}
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return lines, nil
		}
		if err != nil {
			return lines, err
		}
		for _, m := range r.GetMessages() {
			lines = append(lines, command.Printable(strings.TrimRight(string(m.GetData()), "\r\n")))
		}
		// Apply the limit on the client too, because a very long line may arrive as many messages.
		lines = lines[max(0, len(lines)-tailLines):]
	}
}
