package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/proto/port"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/logship"
	"github.com/muster/muster/worker/trouble"
)

// conflictPeriod is how often the node reads third-party routes and checks for tasks that
// containerd has lost.
const conflictPeriod = time.Minute

// firewallPeriod is how often the node checks whether the host's firewalls have changed.
const firewallPeriod = 15 * time.Second

// listenerPeriod is how often published ports are compared with the node's listening sockets. The check runs twice
// within a rollout's default monitor period, so a conflict is already listed when "service create" returns.
const listenerPeriod = 2 * time.Second

// checks returns the node's health checks.
func (r *runtime) checks(plane *ingress.Plane, names resolverFeed, routes *routeProxy, x *containerd.Executor, logs *logship.Shipper) []trouble.Check {
	hostNets := ingress.Neighbourhood{Plane: plane}
	return append(storageChecks(r), []trouble.Check{
		{Name: "containerd", Look: r.checkContainerd, Cause: whypb.Cause_CAUSE_CONTAINERD_HUNG},
		{Name: "state directory", Look: r.checkWritable},
		{Name: "run directory", Look: r.sock.condition},
		{Name: "data plane", Look: func(context.Context) error { return plane.Trouble() }},
		{Name: "DNS", Look: names.Trouble},
		{Name: "network", Look: hostNets.Overlapping, Period: conflictPeriod},
		{Name: "route", Look: hostNets.Covering, Period: conflictPeriod, Warning: true},
		{Name: "excluded networks", Look: hostNets.LeftOut, Warning: true},
		{Name: "encrypted networks", Look: func(context.Context) error { return ingress.Unencrypted(plane) }, Warning: true},
		{Name: "HTTP proxy", Look: routes.Trouble, Warning: true},
		{Name: "scale to zero", Look: func(context.Context) error { return ingress.HoldTrouble(plane) }, Warning: true},
		{Name: port.ConflictCheck, Look: plane.Shadowed, Period: listenerPeriod, Warning: true},
		{Name: "tasks", Look: func(ctx context.Context) error { return containerd.Lost(ctx, x, conflictPeriod) }, Period: conflictPeriod, Warning: true},
		{Name: "log drivers", Look: logs.Trouble, Warning: true},
		{Name: "CDI specs", Look: r.cfg.catalog().Check, Period: conflictPeriod, Warning: true},
		{Name: "firewall", Look: plane.Obstructed, Period: firewallPeriod, Warning: true},
		{Name: "bridge firewall", Look: r.standalone.CheckFirewall, Period: firewallPeriod, Warning: true},
	}...)
}

// checkContainerd checks that containerd responds, unless a damaged database keeps it from starting.
func (r *runtime) checkContainerd(ctx context.Context) error {
	if r.managed != nil && r.managed.Damage(ctx) != nil {
		return nil //nolint:nilerr // reported by its own check
	}
	if _, err := r.client.Version(ctx); err != nil {
		return fmt.Errorf("is not responding at %s: %w", r.address, err)
	}
	return nil
}

// checkWritable checks that the state directory is writable. The error omits the random name of the probe, because
// every change of its text is a raft write.
func (r *runtime) checkWritable(context.Context) error {
	err := writeProbe(r.cfg.StateDir)
	if failed, ok := errors.AsType[*os.PathError](err); ok {
		return fmt.Errorf("cannot write to %s: %w", r.cfg.StateDir, failed.Err)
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
