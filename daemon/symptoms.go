package daemon

import (
	"context"
	"errors"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/tasklog"
	"github.com/muster/muster/worker/trouble"
)

// symptomChecks returns the checks that notice that the host cannot do its job, whatever the cause.
func (r *runtime) symptomChecks() []trouble.Check {
	lostLines := func() (uint64, string) { return tasklog.Lost(r.cfg.RunDir) }
	return []trouble.Check{
		{Name: "container runtime", Look: r.canary.Trouble, Cause: whypb.Cause_CAUSE_STARTS_FAILING},
		scan(warning("default route", watchDefaultRoutes(netlink.RouteGet), whypb.Cause_CAUSE_DEFAULT_ROUTE_LOST)),
		warning("default gateway", watchGateway(gatewayState), whypb.Cause_CAUSE_DEFAULT_ROUTE_LOST),
		{Name: "containers", Look: containerd.WatchVitals(r.executor, r.victimKey), Period: scanPeriod, Warning: true},
		warning("logger", watchChild(&r.logger, func() bool { return false }), whypb.Cause_CAUSE_PROCESS_STUCK),
		warning("resolver", watchChild(&r.resolver, r.member.Load), whypb.Cause_CAUSE_PROCESS_STUCK),
		warning("logs", watchLogLoss(lostLines, r.explainsLogLoss), whypb.Cause_CAUSE_LOG_DELIVERY_FAILED),
		warning("name servers", r.checkLookups, whypb.Cause_CAUSE_LOOKUP_FAILED),
	}
}

// explainsStarts reports whether a check has found a reason why containers cannot start.
func (r *runtime) explainsStarts() bool {
	return slices.ContainsFunc(r.troubles.Failures(), func(failure trouble.Failure) bool {
		f := failure.Finding()
		return f.GetSeverity() == finding.SeverityError && slices.Contains(finding.KindOf(f).Explains, whypb.Cause_CAUSE_STARTS_FAILING)
	})
}

// explainsLogLoss reports whether a check has found the state directory full or unwritable.
func (r *runtime) explainsLogLoss() bool {
	return slices.ContainsFunc(r.troubles.Failures(), func(failure trouble.Failure) bool {
		cause := finding.CauseOf(failure.Finding().GetCode())
		return cause == whypb.Cause_CAUSE_DISK_FULL || cause == whypb.Cause_CAUSE_STATE_UNWRITABLE
	})
}

func (r *runtime) checkLookups(context.Context) error {
	outage := r.names.Outage()
	if outage.Worked {
		return &finding.Error{Text: outage.Text, Evidence: finding.Harm}
	} else if outage.Text != "" {
		return errors.New(outage.Text)
	}
	return nil
}

// namingServices adds the service to each of the joined findings that look returns about tasks.
func (r *runtime) namingServices(look func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		err := look(ctx)
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			for _, part := range joined.Unwrap() {
				if f, ok := errors.AsType[*ingress.Finding](part); ok {
					f.Service = r.victim(ctx, f.TaskID).Name
				}
			}
		}
		return err
	}
}
