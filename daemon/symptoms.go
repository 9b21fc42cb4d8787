package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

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
	switch outage := r.names.Outage(); {
	case outage.Text == "":
		return nil
	case outage.Worked:
		return &finding.Error{Text: outage.Text, Severity: finding.SeverityError}
	default:
		return &finding.Error{Text: outage.Text, Severity: finding.SeverityWarning}
	}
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
				if gateway := routes[0].Gw; gateway != nil {
					f.lost.Text += " via " + gateway.String()
				}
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

// watchProxy returns the check of the HTTP proxy. Without updates, only a query reveals a process that hangs.
func watchProxy(p *routeProxy) func(context.Context) error {
	const limit, timeout = 4, 2 * time.Second
	missed := 0
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if missed++; p.Responds(ctx) {
			missed = 0
		}
		if err := p.Trouble(ctx); err != nil || missed < limit {
			return err
		}
		return &finding.Error{
			Key: "HTTP proxy", Text: fmt.Sprintf("the proxy has not responded to %d queries in a row, for an unknown reason", limit),
			Remedy: `On that node, read proxy.log in the state directory, then kill the process "muster proxy" with SIGKILL. The daemon restarts it.`,
		}
	}
}

func (r *runtime) runCanary(ctx context.Context) {
	r.canary.Run(ctx, r.executor, func() bool { return r.isExplained(whypb.Cause_CAUSE_STARTS_FAILING) })
}
