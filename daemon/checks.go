package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/daemon/internal/hostwatch"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/logship"
	"github.com/muster/muster/worker/trouble"
	"github.com/muster/muster/worker/volumes"
)

// scanPeriod is how often the node reads the host's routes, firewalls and CDI specs. With the probe that confirms a
// failure, a problem is reported within 15 s.
const scanPeriod = 10 * time.Second

// lostPeriod is how often the node checks for tasks that containerd has lost. The check calls every shim.
const lostPeriod = time.Minute

// listenerPeriod is how often published ports are compared with the node's listening sockets. The check runs twice
// within a rollout's default monitor period, so a conflict is already listed when "service create" returns.
const listenerPeriod = 2 * time.Second

// hostChecks returns the checks that run with or without a cluster.
func (r *runtime) hostChecks() []trouble.Check {
	return slices.Concat(r.storageChecks(), r.host.Checks(), []trouble.Check{
		{Name: "containerd", Look: r.checkContainerd, Cause: whypb.Cause_CAUSE_CONTAINERD_HUNG},
		{Name: "state directory", Look: r.checkWritable, Cause: whypb.Cause_CAUSE_STATE_UNWRITABLE},
		{Name: "run directory", Look: r.sock.condition, Cause: whypb.Cause_CAUSE_SOCKET_LOST},
		{Name: "host", Look: r.hostWatch.Check, Period: hostwatch.Period, Warning: true, Before: trouble.Doctor},
		warning("volumes", volumes.Local{Store: r.volumes}.Damage, whypb.Cause_CAUSE_RECORD_DAMAGED),
		scan(warning("CDI specs", r.cfg.catalog().Check, whypb.Cause_CAUSE_CDI_SPEC_INVALID)),
	}, r.symptomChecks(), r.standalone.Checks(r.member.Load))
}

// memberChecks returns the checks that run while the node is in a cluster.
func (r *runtime) memberChecks(plane *ingress.Plane, names resolverFeed, routes *routeProxy, x *containerd.Executor, logs *logship.Shipper) []trouble.Check {
	hostNets, monitor := ingress.Neighbourhood{Plane: plane}, ingress.MonitorOf(plane)
	lost := warning("tasks", func(ctx context.Context) error { return checkLost(ctx, x) }, whypb.Cause_CAUSE_TASKS_UNTRACKED)
	lost.Period = lostPeriod
	return []trouble.Check{
		{Name: "data plane", Look: r.host.UnlessUnsupported(plane.Trouble), Cause: whypb.Cause_CAUSE_DATA_PLANE_FAILED},
		{Name: "DNS", Look: names.Trouble, Cause: whypb.Cause_CAUSE_DNS_FAILED},
		{Name: "network", Look: overlaps(hostNets.Overlapping, whypb.Cause_CAUSE_SUBNET_CONFLICT), Period: scanPeriod},
		scan(trouble.Check{Name: "route", Look: overlaps(hostNets.Covering, whypb.Cause_CAUSE_SUBNET_OVERLAP), Warning: true}),
		warning("excluded networks", hostNets.LeftOut, whypb.Cause_CAUSE_SUBNET_OVERLAP),
		warning("encrypted networks", func(context.Context) error { return ingress.Unencrypted(plane) }, whypb.Cause_CAUSE_ENCRYPTION_FAILED),
		warning("HTTP proxy", func(ctx context.Context) error { return routes.Check(ctx, r.proxies) }, whypb.Cause_CAUSE_PROXY_FAILED),
		warning("scale to zero", func(context.Context) error { return ingress.HoldTrouble(plane) }, whypb.Cause_CAUSE_WAKE_FAILED),
		{Name: port.ConflictCheck, Look: plane.Shadowed, Period: listenerPeriod, Warning: true, Severity: unproven(whypb.Cause_CAUSE_PORT_TAKEN), Before: trouble.Doctor},
		{Name: "tunnel", Look: monitor.Trouble, Period: time.Second, Warning: true},
		scan(trouble.Check{Name: "listeners", Look: r.namingServices(monitor.Listeners), Warning: true, Severity: unproven(whypb.Cause_CAUSE_NOT_LISTENING)}),
		{Name: "forwarding", Look: monitor.Settings, Period: 3 * scanPeriod, Before: trouble.Doctor, Warning: true, Cause: whypb.Cause_CAUSE_NETWORK_FAULT, Severity: unproven(whypb.Cause_CAUSE_NETWORK_FAULT)},
		warning("connections", func(ctx context.Context) error { return monitor.Connections(ctx, r.victimKey) }, whypb.Cause_CAUSE_CONNECTIONS_FAILING),
		{Name: "open ports", Look: monitor.PeerPorts, Warning: true},
		lost,
		warning("log drivers", logs.Trouble, whypb.Cause_CAUSE_LOG_DELIVERY_FAILED),
		scan(trouble.Check{Name: "firewall", Look: plane.Obstructed, Warning: true}),
	}
}

// warning returns a check for a problem despite which the node can run tasks.
func warning(name string, look func(context.Context) error, cause whypb.Cause) trouble.Check {
	return trouble.Check{Name: name, Look: look, Cause: cause, Warning: true}
}

// scan schedules a check that reads the host's configuration.
func scan(c trouble.Check) trouble.Check {
	c.Period, c.Before = scanPeriod, trouble.Doctor
	return c
}

// overlaps gives a cause to the overlaps that look detects, but not to its own failures.
func overlaps(look func(context.Context) error, cause whypb.Cause) func(context.Context) error {
	return func(ctx context.Context) error {
		err := look(ctx)
		if found, ok := errors.AsType[*ingress.Finding](err); ok {
			return &finding.Error{Cause: cause, Text: found.Text}
		}
		return err
	}
}

// bridgeWarnings describes the findings that break the traffic of bridge networks.
func (r *runtime) bridgeWarnings(ctx context.Context) (warnings []string) {
	for _, f := range trouble.Findings("", r.cfg.Name, r.troubles.Recheck(ctx, trouble.Bridge)) {
		warnings = append(warnings, finding.Line(f))
	}
	return warnings
}

// checkLost checks for tasks that containerd has lost. Another check reports a containerd that does not respond.
func checkLost(ctx context.Context, x *containerd.Executor) error {
	if err := containerd.Lost(ctx, x, lostPeriod); ctx.Err() == nil && !errdefs.IsUnavailable(err) {
		return err
	}
	return nil
}

// checkContainerd checks that containerd responds, unless a damaged database keeps it from starting.
func (r *runtime) checkContainerd(ctx context.Context) error {
	if r.managed != nil && r.managed.Damage(ctx) != nil {
		return nil //nolint:nilerr // reported by its own check
	}
	_, err := r.client.Version(ctx)
	if err == nil {
		return nil
	}
	if r.managed != nil {
		if message := r.managed.ExitMessage(); message != "" {
			err = fmt.Errorf("it last exited with: %s", message)
		}
	}
	return fmt.Errorf("is not responding at %s: %w", r.address, err)
}

// checkWritable checks that the state directory is writable. The error omits the random name of the probe, because
// every change of its text is a raft write.
func (r *runtime) checkWritable(context.Context) error {
	if !r.member.Load() && unix.Access(r.cfg.StateDir, unix.W_OK) == nil {
		return nil // an idle host's disk may sleep, and no scheduler depends on the result
	}
	err := checkDirectory(r.cfg.StateDir)
	if dir := volumes.Dir(r.cfg.StateDir); err == nil && isOtherFileSystem(dir, r.cfg.StateDir) {
		err = checkDirectory(dir)
		if errors.Is(err, unix.ENOSPC) { // the node can still run tasks
			return nil
		}
	}
	return err
}

func isOtherFileSystem(dir, parent string) bool {
	var inner, outer unix.Stat_t
	return unix.Stat(dir, &inner) == nil && unix.Stat(parent, &outer) == nil && inner.Dev != outer.Dev
}

func checkDirectory(dir string) error {
	err := writeProbe(dir)
	if failed, ok := errors.AsType[*os.PathError](err); ok {
		return fmt.Errorf("cannot write to %s: %w", dir, failed.Err)
	}
	return err
}

func writeProbe(dir string) (err error) {
	f, err := os.CreateTemp(dir, ".probe-*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	if _, err := f.WriteString("muster"); err != nil {
		return err
	}
	return f.Sync()
}

// unproven returns the severity of a check whose failures a healthy node can show too.
func unproven(c whypb.Cause) clusterpb.Finding_Severity {
	return finding.SeverityOf(c, finding.Unproven)
}
