package standalone

import (
	"context"
	"errors"
	"time"

	"github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/standalone/internal/bridge"
	"github.com/muster/muster/standalone/internal/engine"
	"github.com/muster/muster/worker/trouble"
)

const (
	// firewallPeriod is how often the host's firewalls and routes are read.
	firewallPeriod = 10 * time.Second
	// requestLifetime is how long a cluster member keeps testing a new bridge after a command has requested one.
	requestLifetime = time.Minute
)

// Checks returns the checks of the containers and networks. inCluster reports whether the node is a member of a
// cluster. A member's firewall may block bridge networks as long as nothing uses them.
func (h *Host) Checks(inCluster func() bool) []trouble.Check {
	records := func(name string, damage func(context.Context) error) trouble.Check {
		return trouble.Check{Name: name, Look: damage, Cause: whypb.Cause_CAUSE_RECORD_DAMAGED, Warning: true, Before: trouble.Status}
	}
	firewall := func(context.Context) error {
		requested := h.bridgeRequested.Load()
		if !inCluster() || h.bridges.Prober.InUse() || requested != nil && time.Since(*requested) < requestLifetime {
			return h.bridges.Prober.Obstructed()
		}
		return nil
	}
	routing := func(ctx context.Context) error {
		err := h.bridges.Diverted(ctx)
		if found, ok := errors.AsType[*finding.Error](err); ok { // any other error is a failure of the probe
			found.Cause = whypb.Cause_CAUSE_ROUTE_DIVERTED
		}
		return err
	}
	return []trouble.Check{
		records("standalone containers", func(context.Context) error { return engine.Damage(h.engine) }),
		records("bridge networks", func(context.Context) error { return bridge.Damage(h.bridges) }),
		{Name: "standalone containers", Look: engine.Failing(h.engine), Cause: whypb.Cause_CAUSE_CONTAINER_FAILING, Warning: true},
		{Name: "container ports", Look: watchConnections(h.List), Warning: true, Incidental: true},
		{Name: "bridge firewall", Look: firewall, Period: firewallPeriod, Warning: true, Incidental: true, Before: trouble.Bridge},
		{Name: "routing", Look: routing, Period: firewallPeriod, Warning: true, Before: trouble.Bridge},
	}
}

// ExpireFirewallProbe makes the next check send test packets, even if no firewall has changed.
func (h *Host) ExpireFirewallProbe() { h.bridges.Prober.Expire() }

// bridgeWarnings returns the warnings for a command that is about to use a bridge network.
func (h *Host) bridgeWarnings(ctx context.Context) []string {
	if h.cfg.BridgeWarnings == nil {
		return nil
	}
	h.bridgeRequested.Store(new(time.Now()))
	return h.cfg.BridgeWarnings(ctx)
}
