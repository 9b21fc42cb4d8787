package stack

import (
	"context"
	"math"
	"net/url"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// rollbackPage shows the plan of a rollback to the revision in the parameter "to". The default is the last earlier
// revision that did not fail. The page is not live, so the user applies exactly the plan that was displayed.
var rollbackPage = ui.Content{Template: Templates.Named("stack-rollback"), Load: loadRollback}

type rollback struct {
	Revisions []revision
	To        uint64
	Plan      *plan
}

func loadRollback(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	data := rollback{Revisions: revisions(s, nil)}
	if !r.Verified {
		return data, nil
	}
	request, p, err := planRollback(ctx, r, r.URL.Query())
	data.To, data.Plan = request.GetTo(), p
	return data, err
}

// planRollback returns the request that a form describes, and its plan.
func planRollback(ctx context.Context, r *ui.Request, form url.Values) (request *controlpb.RollbackStackRequest, _ *plan, err error) {
	request = &controlpb.RollbackStackRequest{Stack: r.Name, Plan: true}
	if form.Get("to") != "" {
		to, err := ui.Field(form, "to", flags.Int(1, math.MaxInt64))
		if err != nil {
			return nil, nil, err
		}
		request.To = uint64(to)
	}
	// Overwrite manual changes by default. That is safe because the page, unlike the CLI, always shows a plan first,
	// and the plan marks each manual change that would be reverted.
	if request.OnDrift, err = onDrift(form, "overwrite"); err != nil {
		return nil, nil, err
	}
	response, err := stacks(r).RollbackStack(ctx, request)
	if err != nil {
		return request, nil, rejection{err, []string{ui.Message(err)}}
	}
	response.Plan.Warnings = compose.Warnings(response.GetPlan().GetWarnings(), response.GetPlan().GetWarningDetails(), nil)
	request.To, request.Plan = response.GetTo(), false
	p, err := planOf(r.Name, request, response.GetPlan())
	return request, p, err
}

func rollBack(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	request, p, err := planRollback(ctx, r, form)
	if err != nil {
		return "", err
	}
	if err := p.check(form); err != nil {
		return "", err
	}
	_, err = stacks(r).RollbackStack(ctx, request)
	return pathOf(r.Name), err
}
