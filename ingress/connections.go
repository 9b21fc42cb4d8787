package ingress

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/probe"
	"github.com/muster/muster/internal/finding"
)

// ConnectionProbe detects local containers that do not accept connections. The zero value is ready to use.
type ConnectionProbe = probe.Endpoints

// ProbeTarget is a container that a [ConnectionProbe] examines.
type ProbeTarget = probe.Endpoint

// Connections probes a few local tasks, and returns a joined error with a part for each that accepts no connections. A
// task without a listener reports that in its own status. Calls must not overlap.
func (m *Monitor) Connections(ctx context.Context, describe func(ctx context.Context, taskID string) string) error {
	w := m.plane.want.Load()
	if w == nil {
		return nil
	}
	var targets []ProbeTarget
	for _, t := range w.Tasks {
		addrs := desired.TaskAddrs(t)
		if len(addrs) == 0 || !addrs[0].Is4() {
			continue
		}
		target := ProbeTarget{Name: t.ID, Netns: m.plane.cfg.netns(t.ID), Addr: addrs[0]}
		for _, l := range t.Ports {
			if l.Protocol == unix.IPPROTO_TCP {
				target.Ports = append(target.Ports, l.Port)
				target.MustRespond = true
			}
		}
		targets = append(targets, target)
	}
	found := m.endpoints.Check(ctx, m.plane.cfg.Netns, targets)
	var errs []error
	for _, id := range found.Unresponsive { // the cause may be anywhere on the node
		task := describe(ctx, id)
		errs = append(errs, &Finding{
			Service: finding.VictimOf(task).Name,
			Text:    task + " does not respond to connection attempts from its own node, for an unknown reason",
		})
	}
	report := func(ids []string, symptom finding.Error) {
		for _, id := range ids {
			f := symptom
			f.Key = describe(ctx, id)
			f.Text = f.Key + " " + symptom.Text
			errs = append(errs, &f)
		}
	}
	const checkRules = "Check the firewall rules inside the task. To replace it: muster service update --force {service}; " +
		"If they are intended: muster findings silence connections-failing {service} --reason intended"
	report(found.Stalled, finding.Error{
		Text:   "does not accept the connections that wait in its queue",
		Remedy: "Read its logs (muster service logs {service}), or replace it: muster service update --force {service}",
	})
	report(found.Blocked, finding.Error{
		Text: "has stopped accepting connections, and has a firewall of its own", Remedy: checkRules,
	})
	report(found.Filtered, finding.Error{
		Text: "has a firewall of its own, and does not respond to its node", Remedy: checkRules, Evidence: finding.Unproven,
	})
	return errors.Join(errs...)
}

// PeerPorts probes the routes and published ports of one other node, and returns a [Finding] if some have stopped accepting
// connections. Calls must not overlap.
func (m *Monitor) PeerPorts(ctx context.Context) error {
	w := m.plane.want.Load()
	if w == nil {
		return nil
	}
	down := m.Unreachable()
	isSkipped := func(id string) bool {
		// Without a session, one of the two nodes may have an outdated list of ports.
		isOutdated := w.Leaderless || slices.ContainsFunc(w.Nodes, func(n Node) bool { return n.ID == id && n.Stale })
		return isOutdated || down.Plain[id] || down.Encrypted[id]
	}
	return m.peerPorts.Check(ctx, m.plane.cfg.Netns, desired.WithoutDown(w), &m.plane.forwarding, isSkipped)
}
