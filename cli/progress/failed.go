package progress

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/stackplan"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/fields"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// stillPaused describes a rollout that was paused before a command that did not request its spec.
const stillPaused = "the change was applied, but an earlier rollout is still paused"

// rolledBack returns the error for an update that was rolled back, automatically or by a user.
func (f *follower) rolledBack(ctx context.Context) error {
	svc := f.seen.GetService()
	if !rollout.HasFailed(svc.GetUpdate()) && f.opts.Service != nil {
		return &command.StatusError{Status: command.ExitRolledBack, Err: fmt.Errorf("service %s: superseded by %s", f.name, successor(f.opts.Goal, svc))}
	}
	if f.report.Traffic.GetResult() != clusterpb.TrafficVerdict_RESULT_FAILED { // otherwise no task's exit is the cause
		f.explain(ctx)
	}
	return &command.StatusError{Status: command.ExitRolledBack, Err: fmt.Errorf("service %s: the update failed and was rolled back%s", f.name, f.message())}
}

// worse returns the error for a rollout that has completed with clearly more errors than before.
func (f *follower) worse() error {
	v := f.report.Traffic
	return fmt.Errorf("service %s: the rollout has completed, but %d of %d requests failed (before: %d of %d); "+
		`see "muster service why %[1]s", or accept it with %[6]q`,
		f.name, v.GetErrors(), v.GetRequests(), v.GetPreviousErrors(), v.GetPreviousRequests(), guard.Override(f.seen.GetService()))
}

// paused returns the error for a paused rollout.
func (f *follower) paused(ctx context.Context) error {
	f.explain(ctx)
	phase := rollout.Name(f.report.Phase)
	reason := phase + strings.TrimPrefix(f.message(), ": "+phase) // the managers' message may already name the phase
	if f.report.Earlier {
		reason = stillPaused
	}
	return &command.StatusError{Status: command.ExitPaused, Err: fmt.Errorf("service %s: %s; %s", f.name, reason, f.remedies())}
}

// message returns the managers' status message as the suffix of an error. It returns "" if the message only repeats the
// cause that explain shows.
func (f *follower) message() string {
	if cause := f.report.Failure.Err; f.report.Message == "" || cause != "" && strings.HasSuffix(f.report.Message, ": "+cause) {
		return ""
	}
	return ": " + strings.TrimPrefix(f.report.Message, "rollback completed, after: ")
}

// remedies names the commands that end a pause, the safe one first. If the paused rollout is itself a rollback, no
// earlier spec is known to work, so the user has to choose one from the history.
func (f *follower) remedies() string {
	back := fmt.Sprintf("roll back with %q", f.rollbackCommand())
	switch {
	case !rollout.IsRollback(f.report.Phase):
	case f.stack != "":
		back = fmt.Sprintf(`choose a revision from "muster stack history %s" for "muster stack rollback --to",`, f.stack)
	default:
		back = fmt.Sprintf(`choose a spec from "muster service history %s" for "muster service rollback --to",`, f.name)
	}
	if guard.HasPaused(f.seen.GetService(), slices.Values(f.seen.GetTasks())) {
		if guard.HasOnlyErrors(f.report.Traffic) {
			return back
		}
		return fmt.Sprintf("%s or continue with %q", back, guard.Override(f.seen.GetService()))
	}
	return fmt.Sprintf(`%s or continue with "muster service resume %s"`, back, f.name)
}

// rollbackCommand returns the command that undoes the requested change.
func (f *follower) rollbackCommand() string {
	if f.beforeRestart != 0 {
		return fmt.Sprintf("muster service rollback --to %d %s", f.beforeRestart, f.name)
	}
	if f.stack != "" {
		return "muster stack rollback " + f.stack
	}
	return "muster service rollback " + f.name
}

// successor describes the change that has superseded a goal. Except for the image and the replica count, it omits the
// new values, because they may be passwords.
func successor(goal converge.Goal, svc *clusterpb.Service) string {
	requested := goal.Service
	change := "another update"
	if rollout.IsRollback(svc.GetUpdate().GetState()) {
		change = "a rollback"
	}
	was, is := pod.Image(requested.GetSpec().GetTask(), requested.GetImages()), pod.Image(svc.GetSpec().GetTask(), svc.GetImages())
	switch changed := fields.Diff(requested.GetSpec(), svc.GetSpec()); {
	case svc.GetPausedToZero() && !requested.GetPausedToZero():
		return `"muster service pause --to-zero"`
	case svc.GetPausedToZero() != requested.GetPausedToZero():
		return `"muster service resume"`
	case goal.Replicas && spec.Replicas(svc.GetSpec()) != spec.Replicas(requested.GetSpec()):
		return fmt.Sprintf("a change of the replica count to %d", spec.Replicas(svc.GetSpec()))
	case was != is:
		return change + " to image " + is
	case len(changed) > 0:
		return change + " that changed " + stackplan.FieldNames(changed)
	case !file.Same(requested.GetFiles(), svc.GetFiles()):
		return change + " that changed the content of its secrets or configs"
	}
	return change
}
