package daemon

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/stall"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/supervise"
	"github.com/muster/muster/worker/tasklog"
	"github.com/muster/muster/worker/trouble"
)

// outsideIPv4 is a documentation address, which only a default route covers.
const outsideIPv4 = "198.51.100.1"

// symptomChecks returns the checks that notice that the host cannot do its job, whatever the cause.
func (r *runtime) symptomChecks() []trouble.Check {
	vitals := &containerd.Vitals{Executor: r.executor, Describe: r.describeContainer}
	return []trouble.Check{
		{Name: "container runtime", Look: r.canary.Trouble, Cause: whypb.Cause_CAUSE_STARTS_FAILING},
		scan(warning("default route", watchDefaultRoutes(netlink.RouteGet), whypb.Cause_CAUSE_DEFAULT_ROUTE_LOST)),
		warning("slow starts", r.canary.Slowness, whypb.Cause_CAUSE_NODE_WARNING),
		warning("default gateway", watchGateway(netlink.RouteGet, requestARP), whypb.Cause_CAUSE_DEFAULT_ROUTE_LOST),
		{Name: "containers", Look: vitals.Check, Period: scanPeriod, Warning: true},
		{Name: "helper processes", Look: r.watchHelpers(), Period: scanPeriod, Warning: true, Cause: whypb.Cause_CAUSE_PROCESS_STUCK},
		{Name: "logs", Look: watchLogLoss(r.cfg.RunDir), Period: scanPeriod, Warning: true, Cause: whypb.Cause_CAUSE_LOG_DELIVERY_FAILED},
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

// watchHelpers returns a check for a stuck logger or resolver. In a cluster, the resolver has its own check.
func (r *runtime) watchHelpers() func(context.Context) error {
	var logger, resolver stall.Processes
	check := func(name string, p *stall.Processes, child *supervise.Child) error {
		if child == nil {
			return nil
		}
		if stuck, _ := p.Check([]int{child.Pid()}); stuck != "" {
			return &finding.Error{Key: name, Text: "the " + name + " does not work: " + stuck}
		}
		return nil
	}
	return func(context.Context) error {
		err := check("logger", &logger, r.logger.Load())
		if r.member.Load() {
			return err
		}
		return errors.Join(err, check("resolver", &resolver, r.resolver.Load()))
	}
}

// watchLogLoss returns a check that fails for 30 s after the logger has discarded lines. A full disk has its own check.
func watchLogLoss(runDir string) func(context.Context) error {
	var until time.Time
	var failure error
	last, _ := tasklog.Lost(runDir)
	return func(context.Context) error {
		lines, cause := tasklog.Lost(runDir)
		if reason := cause[strings.LastIndex(cause, ":")+1:]; lines > last && !strings.Contains(reason, unix.ENOSPC.Error()) {
			until = time.Now().Add(3 * scanPeriod)
			failure = &finding.Error{Text: "container logs cannot be stored:" + reason, Remedy: "Make the directory logs in the state directory writable."}
		}
		if last = lines; time.Now().After(until) {
			return nil
		}
		return failure
	}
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
	targets, existed := map[string]string{"IPv4": outsideIPv4, "IPv6": "2001:db8:ffff::1"}, make(map[string]bool)
	severities := map[string]clusterpb.Finding_Severity{"IPv4": finding.SeverityError, "IPv6": finding.SeverityWarning}
	return func(context.Context) error {
		var errs []error
		for _, family := range []string{"IPv4", "IPv6"} {
			_, err := lookUp(net.ParseIP(targets[family]))
			existed[family] = existed[family] || err == nil
			// The last two are the errors of routes of the types blackhole and prohibit.
			errno, _ := errors.AsType[unix.Errno](err)
			if existed[family] && slices.Contains([]unix.Errno{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EINVAL, unix.EACCES}, errno) {
				errs = append(errs, &finding.Error{Key: family, Severity: severities[family], Text: "the host has lost its " + family + " default route"})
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
