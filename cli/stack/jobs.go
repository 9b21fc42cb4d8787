package stack

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/poll"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/task/stackplan"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

// applyAfterJobs sends a deploy. If it would interrupt running jobs, applyAfterJobs waits for them, and sends it again.
func (o *deployOptions) applyAfterJobs(
	ctx context.Context, env *command.Env, loaded *compose.Stack, request *controlpb.ApplyRequest,
) (*controlpb.StackPlan, error) {
	request.OnRunningJob = controlpb.OnRunningJob_ON_RUNNING_JOB_REPORT
	if o.interruptJobs {
		request.OnRunningJob = controlpb.OnRunningJob_ON_RUNNING_JOB_INTERRUPT
	}
	startedAt, announced := time.Now(), []string(nil)
	for {
		plan, err := apply(ctx, env, loaded, request)
		jobs := plan.GetRunningJobs()
		if len(jobs) == 0 {
			return plan, err
		}
		if !slices.Equal(jobs, announced) {
			line(env.Err, "waiting for the running job %s to end, because this deploy would interrupt it; --interrupt-jobs deploys without waiting",
				stackplan.List(jobs))
			announced = jobs
		}
		if err := o.awaitJobs(ctx, env, request.GetStack(), plan, startedAt); err != nil {
			return nil, err
		}
	}
}

// awaitJobs waits until the running jobs of a plan have ended. It fails if another deploy comes first, because that one may
// be newer.
func (o *deployOptions) awaitJobs(ctx context.Context, env *command.Env, name string, plan *controlpb.StackPlan, startedAt time.Time) error {
	isAwaited := func(p *controlpb.RevisionProgress) bool {
		return p.GetRunningJob() && slices.Contains(plan.GetRunningJobs(), p.GetService())
	}
	isFirst := true // the plan is the first result, so the deploy is never repeated without a delay
	return poll.Loop{
		Period: progressPoll, Timeout: o.Timeout, Start: startedAt, Interrupted: "stack " + name + " was not changed",
		TimedOut: func(string) error {
			return fmt.Errorf("job %s has not ended in %s; the stack was not changed", stackplan.List(plan.GetRunningJobs()), o.Timeout)
		},
	}.Run(ctx, func(ctx context.Context) (string, bool, error) {
		if isFirst {
			isFirst = false
			return "", false, nil
		}
		r, err := getProgress(ctx, env, name)
		if present := stack.Present(r.GetStack().GetStack()); present.GetNumber() > plan.GetRevision() && !movesImages(present) {
			err = fmt.Errorf("stack %s got revision %d while this deploy waited, so this deploy has changed nothing: repeat it if it is the newer one",
				name, present.GetNumber())
		}
		return "", !slices.ContainsFunc(r.GetProgress(), isAwaited), err
	})
}
