package stack

import (
	"context"
	"slices"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/task/redeploy"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
)

// retriable returns the declared services that have a failed rollout or run, and that the plan does not roll out
// again. A rollback retries only rollbacks.
func (o *changeOptions) retriable(plan *controlpb.StackPlan, services []*controlpb.ServiceView) []*controlpb.ServiceView {
	planned := plannedServices(plan)
	return slices.DeleteFunc(slices.Clone(services), func(v *controlpb.ServiceView) bool {
		svc := v.GetService()
		p := planned[svc.GetSpec().GetName()]
		// A dry run has no spec versions, so it is unknown whether a change would start a rollout.
		kept := p.GetAction() == stack.Keep || p.GetAction() == stack.Change && p.GetSpecVersion() == 0 && !o.plan
		return !kept || redeploy.Pending(svc) == "" || o.rollback && !rollout.IsRollback(svc.GetUpdate().GetState())
	})
}

// retry repeats the failed rollouts and runs of a stack, and updates the given views.
func (o *changeOptions) retry(ctx context.Context, env *command.Env, plan *controlpb.StackPlan, services []*controlpb.ServiceView) error {
	api, err := command.Client(env, controlpb.NewServiceServiceClient)()
	if err != nil {
		return err
	}
	for _, v := range o.retriable(plan, services) {
		line(env.Out, "Retrying %s.", redeploy.Pending(v.GetService()))
		if v.Service, err = redeploy.Retry(ctx, api, v.GetService()); err != nil {
			return err
		}
	}
	return nil
}

// writeRetries adds to a plan what retry would do for the unchanged services.
func (o *changeOptions) writeRetries(ctx context.Context, env *command.Env, name string, plan *controlpb.StackPlan) error {
	if !slices.ContainsFunc(plan.GetObjects(), func(p *controlpb.PlannedObject) bool {
		return p.GetObject().GetKind() == stack.Service && p.GetAction() == stack.Keep
	}) {
		return nil // the stack may not exist yet
	}
	r, err := getStack(ctx, env, name)
	for _, v := range o.retriable(plan, r.GetServices()) {
		line(env.Out, "Would retry %s.", redeploy.Pending(v.GetService()))
	}
	return err
}
