package daemon

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/trouble"
)

// symptomChecks returns the checks that notice that the host cannot do its job, whatever the cause.
func (r *runtime) symptomChecks() []trouble.Check {
	return []trouble.Check{
		{Name: "container runtime", Look: r.canary.Trouble, Cause: whypb.Cause_CAUSE_STARTS_FAILING},
		scan(warning("default route", watchDefaultRoutes(netlink.RouteGet), whypb.Cause_CAUSE_DEFAULT_ROUTE_LOST)),
		r.symptom("name servers", r.checkLookups, whypb.Cause_CAUSE_LOOKUP_FAILED),
	}
}

// symptom returns a warning that is omitted while another check reports its cause.
func (r *runtime) symptom(name string, look func(context.Context) error, cause whypb.Cause) trouble.Check {
	return warning(name, func(ctx context.Context) error {
		if err := look(ctx); err != nil && !r.isExplained(cause) {
			return err
		}
		return nil
	}, cause)
}

func (r *runtime) isExplained(symptom whypb.Cause) bool {
	return slices.ContainsFunc(r.troubles.Failures(), func(failure trouble.Failure) bool {
		f := failure.Finding()
		return f.GetPeerId() == "" && f.GetSeverity() == finding.SeverityError && slices.Contains(finding.KindOf(f).Explains, symptom)
	})
}

func (r *runtime) checkLookups(context.Context) error {
	outage := r.names.Outage()
	if outage.Worked {
		return &finding.Error{Text: outage.Text, Severity: finding.SeverityError}
	} else if outage.Text != "" {
		return errors.New(outage.Text)
	}
	return nil
}

// watchDefaultRoutes returns a check for each address family in which the host has lost its route to other networks. It
// looks up documentation addresses, which follows routing rules too, and sends nothing.
func watchDefaultRoutes(lookUp func(net.IP) ([]netlink.Route, error)) func(context.Context) error {
	families := []struct {
		to   net.IP
		lost finding.Error
	}{
		{net.ParseIP("198.51.100.1"), finding.Error{Key: "IPv4", Severity: finding.SeverityError}},
		{net.ParseIP("2001:db8:ffff::1"), finding.Error{Key: "IPv6", Severity: finding.SeverityWarning}},
	}
	return func(context.Context) error {
		var errs []error
		for i := range families {
			f := &families[i]
			routes, err := lookUp(f.to)
			if len(routes) > 0 {
				f.lost.Text = "the host has lost its " + f.lost.Key + " default route"
			}
			// The last two are the errors of routes of the types blackhole and prohibit.
			errno, _ := errors.AsType[unix.Errno](err)
			if f.lost.Text != "" && slices.Contains([]unix.Errno{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EINVAL, unix.EACCES}, errno) {
				errs = append(errs, new(f.lost))
			}
		}
		return errors.Join(errs...)
	}
}

// check sends a query without a deadline, so that a proxy that hangs makes the check time out.
func (p *routeProxy) check(ctx context.Context) error {
	_, _ = p.Responses(context.WithoutCancel(ctx), "") // Trouble reports a proxy that is needed and not running
	return p.Trouble(ctx)
}

func (r *runtime) explainsStarts() bool { return r.isExplained(whypb.Cause_CAUSE_STARTS_FAILING) }
