package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/task/stackplan"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// changeOptions are the flags of the commands that create a stack revision.
type changeOptions struct {
	progress.Wait
	plan    bool
	onDrift controlpb.OnDrift

	rollback bool // the command is "rollback"
}

func (o *changeOptions) addFlags(cmd *cobra.Command) {
	addWaitFlags(cmd.Flags(), &o.Wait)
	flags.On(cmd.Flags(), &o.plan, "plan", "", "show which objects, fields and slots would change, without applying the changes")
	choice(cmd, &o.onDrift, "on-drift", "action on manual changes made since the last deploy: refuse, overwrite or keep",
		[]string{"refuse", "overwrite", "keep"}, controlpb.OnDrift_ON_DRIFT_REFUSE, controlpb.OnDrift_ON_DRIFT_OVERWRITE, controlpb.OnDrift_ON_DRIFT_KEEP)
}

func (o *changeOptions) check() error {
	if o.plan && o.Wait != (progress.Wait{}) {
		return command.Misusef("--plan makes no changes and does not wait: omit --detach, --quiet and --timeout")
	}
	return nil
}

// reportAndWait shows the managers' response and, unless the response is only a plan, waits for the services to
// converge.
func (o *changeOptions) reportAndWait(ctx context.Context, env *command.Env, name string, plan *controlpb.StackPlan) error {
	warn(env, plan.GetWarnings())
	if o.plan {
		writePlan(env.Out, name, plan)
		return o.writeRetries(ctx, env, name, plan)
	}
	writeApplied(env.Out, name, plan)
	if o.rollback && !o.Quiet {
		writeRestored(env.Err, plan)
	}
	return cmp.Or(o.waitAndSummarize(ctx, env, name, plan), rejectedImages(name, plan))
}

// rejectedImages fails for a deploy that has left services on an earlier version than their tags.
func rejectedImages(name string, plan *controlpb.StackPlan) error {
	if len(plan.GetRejectedImages()) == 0 {
		return nil
	}
	return &command.StatusError{Status: command.ExitRolledBack, Err: fmt.Errorf(
		"stack %s does not run the latest version of %s, which was rolled back: build or push a fix, or retry it with --update-images",
		name, stackplan.List(plan.GetRejectedImages()))}
}

// waitAndSummarize is like wait, and prints what runs where if a deploy has failed.
func (o *changeOptions) waitAndSummarize(ctx context.Context, env *command.Env, name string, plan *controlpb.StackPlan) error {
	start := time.Now()
	err := o.wait(ctx, env, name, plan)
	if err == nil || o.rollback || ctx.Err() != nil || errdefs.IsUnavailable(err) {
		return err
	}
	timeout := o.Timeout
	if timeout == 0 {
		start, timeout = time.Now(), rollbackLimit
	}
	reportHalfway(ctx, env, name, plan, start, timeout)
	return err
}

// wait retries what has failed earlier, and waits for the services to converge.
func (o *changeOptions) wait(ctx context.Context, env *command.Env, name string, plan *controlpb.StackPlan) error {
	services, err := servicesAt(ctx, env, name, plan.GetRevision())
	if o.Detach && errors.Is(err, errSuperseded) {
		return nil // the change was accepted
	}
	if err != nil {
		return err
	}
	if err := o.retry(ctx, env, plan, services); err != nil || o.Detach {
		return err
	}
	failed := await(ctx, env, name, targets(plan, services, o.rollback), o.Wait)
	if ctx.Err() != nil || errdefs.IsUnavailable(failed) {
		return failed
	}
	// Check the revision again. Another user may have deployed in the meantime, which explains any failure too.
	_, err = servicesAt(ctx, env, name, plan.GetRevision())
	if failed != nil && errors.Is(err, errSuperseded) {
		return errors.Join(failed, err)
	}
	return cmp.Or(failed, err)
}

// errSuperseded marks the error of a revision that is no longer the stack's newest.
var errSuperseded = errors.New("superseded")

// servicesAt returns the services of a stack. It fails if a later declaration has superseded the given revision.
func servicesAt(ctx context.Context, env *command.Env, name string, revision uint64) ([]*controlpb.ServiceView, error) {
	r, err := getStack(ctx, env, name)
	if err != nil {
		return nil, err
	}
	return r.GetServices(), checkLatest(r, name, revision)
}

// checkLatest fails if a later declaration has superseded a revision.
func checkLatest(r *controlpb.GetStackResponse, name string, revision uint64) error {
	for _, later := range slices.Backward(r.GetStack().GetStack().GetRevisions()) {
		if later.GetNumber() > revision && !movesImages(later) {
			return fmt.Errorf("stack %s: revision %d was %w by revision %d while waiting for it", name, revision, errSuperseded, later.GetNumber())
		}
	}
	return nil
}

// movesImages reports whether a revision keeps the declaration of the one before it.
func movesImages(r *clusterpb.StackRevision) bool {
	return r.GetCause() == clusterpb.StackRevision_CAUSE_IMAGE_UPDATE || r.GetCause() == clusterpb.StackRevision_CAUSE_IMAGE_ROLLBACK
}
