package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/poll"
	"github.com/muster/muster/internal/image/imageupdate"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

const (
	// progressPoll is the time between two queries of a stack's progress.
	progressPoll = 250 * time.Millisecond
	// rollbackLimit ends the wait for the rollbacks of a failed deploy if the user has set no timeout.
	rollbackLimit = 15 * time.Minute
)

var errRollingBack = errors.New("a service is still rolling back")

func getProgress(ctx context.Context, env *command.Env, name string) (*controlpb.GetStackResponse, error) {
	stacks, err := connect(env)
	if err != nil {
		return nil, err
	}
	return stacks.GetStack(ctx, &controlpb.GetStackRequest{Stack: name, Progress: true})
}

// reportHalfway prints what each service runs after a failed deploy. Until the timeout, it first waits for the rollbacks
// that the failure has caused. It prints nothing after an interrupt, or if the managers are too old to report that.
func reportHalfway(ctx context.Context, env *command.Env, name string, plan *controlpb.StackPlan, start time.Time, timeout time.Duration) {
	var r *controlpb.GetStackResponse // the result of the last successful poll
	err := poll.Loop{
		Period: progressPoll, Timeout: timeout, Start: start, TimedOut: func(string) error { return errRollingBack },
	}.Run(ctx, func(ctx context.Context) (string, bool, error) {
		latest, err := getProgress(ctx, env, name)
		r = cmp.Or(latest, r)
		return "", !slices.ContainsFunc(r.GetProgress(), (*controlpb.RevisionProgress).GetRollingBack), err
	})
	if err != nil && !errors.Is(err, errRollingBack) {
		return
	}
	isRelevant := isTouched
	if plan.GetUnchanged() { // the revision may have been complete for months
		isRelevant = isIncomplete
	}
	hasOneService := len(r.GetProgress())+len(removedServices(r)) < 2 // its error has the whole outcome
	if hasOneService || !slices.ContainsFunc(r.GetProgress(), isRelevant) {
		return
	}
	isUndone := writeHalfway(env.Err, name, r)
	// After a later deploy, the command would undo that one.
	if !isUndone && checkLatest(r, name, plan.GetRevision()) == nil {
		line(env.Err, "to undo the deploy, run %q", undoCommand(name, r))
	}
}

// removedServices returns the names of the services that the current revision has pruned.
func removedServices(r *controlpb.GetStackResponse) (names []string) {
	for _, c := range stack.Present(r.GetStack().GetStack()).GetChanges() {
		if c.GetAction() == stack.Remove && c.GetObject().GetKind() == stack.Service {
			names = append(names, c.GetObject().GetName())
		}
	}
	return names
}

// isTouched reports whether the current revision concerns a service.
func isTouched(p *controlpb.RevisionProgress) bool { return p.GetChanged() || isIncomplete(p) }

// isIncomplete reports whether a service has not reached the current revision.
func isIncomplete(p *controlpb.RevisionProgress) bool {
	return p.GetPending() || p.GetFailed() || p.GetPreviousTasks() > 0
}

// writeHalfway prints what each service runs, and reports whether all are back on their previous version.
func writeHalfway(w io.Writer, name string, r *controlpb.GetStackResponse) bool {
	isUndone, rows := true, []string(nil)
	for i, p := range r.GetProgress() {
		view := r.GetServices()[i]
		isJob := spec.IsJob(view.GetService().GetSpec())
		isBack := p.GetPreviousTasks() > 0 && (p.GetNewTasks() == 0 || isJob) && !p.GetPending() && !p.GetFailed() && !p.GetRollingBack()
		isUndone = isUndone && (isBack || !isTouched(p))
		rows = append(rows, fmt.Sprintf("  %s\t%s%s", p.GetService(), versionsOf(p, view), remarksOn(p, isJob)))
	}
	for _, removed := range removedServices(r) {
		isUndone = false
		rows = append(rows, "  "+removed+"\tremoved")
	}
	if isUndone {
		line(w, "stack %s runs its previous version:", name)
	} else {
		line(w, "stack %s is partly deployed:", name)
	}
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintf(table, "  SERVICE\tRUNS\n%s\n", strings.Join(rows, "\n"))
	_ = table.Flush() // the deploy's error matters more
	return isUndone
}

// versionsOf describes which versions a service runs.
func versionsOf(p *controlpb.RevisionProgress, view *controlpb.ServiceView) (text string) {
	fresh, previous := p.GetNewTasks(), p.GetPreviousTasks()
	isJob := spec.IsJob(view.GetService().GetSpec())
	hasLostReplicas := !isJob && p.GetFailed() && previous < view.GetDesired()
	switch {
	case !isTouched(p):
		return "unchanged"
	case previous > 0 && (fresh == 0 && !hasLostReplicas || isJob):
		text = "previous"
	case previous == 0 && fresh > 0:
		text = "new"
	default:
		text = fmt.Sprintf("%d of %d new, %d of %[2]d previous", fresh, max(view.GetDesired(), fresh+previous), previous)
	}
	if p.GetFailed() {
		text += ", failed"
	}
	return text
}

// remarksOn returns the details of a service's row, in parentheses, or "".
func remarksOn(p *controlpb.RevisionProgress, isJob bool) string {
	var remarks []string
	for _, image := range p.GetPreviousImages() {
		tag, _, _ := strings.Cut(image, "@")
		remarks = append(remarks, command.Printable(strings.TrimSuffix(tag+"@"+imageupdate.Short(imageupdate.Digest(image)), "@")))
	}
	switch {
	case p.GetRollingBack():
		remarks = append(remarks, "still rolling back")
	case p.GetRunningJob():
		remarks = append(remarks, "still running")
	case isJob && p.GetNewTasks() > 0 && p.GetPreviousTasks() > 0:
		remarks = append(remarks, "the new version has run, and its changes to data remain")
	case !isJob && isTouched(p) && p.GetNewTasks()+p.GetPreviousTasks() == 0:
		remarks = append(remarks, "no task is running")
	case p.GetPending() && !p.GetFailed() && p.GetNewTasks() == 0:
		remarks = append(remarks, "the new version is waiting")
	}
	if len(remarks) == 0 {
		return ""
	}
	return " (" + strings.Join(remarks, "; ") + ")"
}

// undoCommand returns the command that undoes a stack's current revision.
func undoCommand(name string, r *controlpb.GetStackResponse) string {
	switch present := stack.Present(r.GetStack().GetStack()).GetNumber(); {
	case r.GetRollbackTo() != 0:
		return "muster stack rollback " + name
	case present > 1:
		return fmt.Sprintf("muster stack rollback --to %d %s", present-1, name)
	}
	return "muster stack rm " + name
}
