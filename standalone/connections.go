package standalone

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// watchConnections returns a check for running containers that accept no connections.
func watchConnections(list func() []*standalonepb.Container) func(context.Context) error {
	var probe ingress.ConnectionProbe
	return func(ctx context.Context) error {
		var targets []ingress.ProbeTarget
		for _, c := range list() {
			if target, ok := probeTarget(c); ok {
				targets = append(targets, target)
			}
		}
		var errs []error
		report := func(names []string, cause whypb.Cause, evidence finding.Evidence, symptom string) {
			for _, name := range names {
				key := finding.Victim{Kind: finding.VictimContainer, Name: name}.Key()
				errs = append(errs, &finding.Error{Cause: cause, Evidence: evidence, Key: key, Text: key + " " + symptom})
			}
		}
		found := probe.Check(ctx, "", targets)
		report(found.Unresponsive, whypb.Cause_CAUSE_CONTAINER_FAILING, finding.Harm, "has stopped responding to connection attempts from its host")
		report(found.Blocked, whypb.Cause_CAUSE_CONTAINER_FAILING, finding.Harm, "has stopped accepting connections, and has a firewall of its own")
		report(found.Filtered, whypb.Cause_CAUSE_CONTAINER_FAILING, finding.Unproven, "has a firewall of its own, and does not respond to its host")
		report(found.Stalled, whypb.Cause_CAUSE_CONTAINER_FAILING, finding.Harm, "does not accept the connections that wait in its queue")
		report(found.Closed, whypb.Cause_CAUSE_NOT_LISTENING, finding.Unproven, "listens on none of its published TCP ports, or only on localhost")
		return errors.Join(errs...)
	}
}

// probeTarget returns false unless a container has started up and has an IPv4 address in a bridge network.
func probeTarget(c *standalonepb.Container) (ingress.ProbeTarget, bool) {
	sandbox := c.GetNetwork()
	target := ingress.ProbeTarget{Name: c.GetName(), Netns: sandbox.GetNetns()}
	isStarting := c.GetStatus().GetHealth().GetState() == clusterpb.HealthStatus_STATE_STARTING
	if c.GetState() != standalonepb.State_STATE_RUNNING || isStarting {
		return target, false
	}
	for _, p := range sandbox.GetPorts() {
		if p.GetProtocol() == "tcp" {
			target.Ports = append(target.Ports, uint16(p.GetTarget()))
		}
	}
	for _, e := range slices.Concat([]*standalonepb.Endpoint{sandbox.GetGateway()}, sandbox.GetEndpoints()) {
		for _, address := range e.GetAddresses() {
			if prefix, _ := netip.ParsePrefix(address); prefix.Addr().Is4() && e.GetClusterNetwork() == nil {
				target.Addr = prefix.Addr()
				return target, true
			}
		}
	}
	return target, false
}
