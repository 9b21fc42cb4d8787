package network

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/raftstore/state"
)

// traceResult holds the results of a connection trace. The report is built only from these results.
type traceResult struct {
	// task, service and node identify the source task, and the networks field lists the task's networks. internal is
	// set if none of these networks has external access. hostAccess is set if one of them allows access to all ports of
	// the node.
	task, service, node  string
	networks             []string
	internal, hostAccess bool
	to                   port.Destination
	// lookupFailure is the reason the DNS lookup failed. If the name did not resolve, the "known" field holds the
	// service that has this name, or nil.
	lookupFailure string
	known         *unresolvedService
	dials         []dialResult
	// remoteNodes lists the other nodes on the route. findings lists the problems found on the route.
	remoteNodes, findings []string
}

// dialResult is an address that was dialed, with the reason if the connection failed.
type dialResult struct {
	place

	addr    netip.Addr
	failure string
}

func newTraceResult(st *state.State, from *clusterpb.Task, to port.Destination) *traceResult {
	t := &traceResult{task: pod.ShortName(from), service: from.GetServiceName(), node: hostOf(st, from.GetNodeId()), to: to}
	for _, a := range network.Own(from.GetAttachments()) {
		n, _ := st.Network(a.GetNetworkId())
		t.internal = n.GetSpec().GetInternal() && (t.internal || len(t.networks) == 0)
		t.hostAccess = t.hostAccess || network.HasHostAccess(n.GetSpec().GetOptions())
		t.networks = append(t.networks, n.GetSpec().GetName())
	}
	return t
}

// steps returns the trace results in route order.
func (t *traceResult) steps() (lines []string) {
	addLine := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	switch {
	case t.lookupFailure != "":
		addLine("%s on %s looks up %s and gets no response", t.task, t.node, t.to.Host)
	case len(t.dials) == 0:
		addLine("%s on %s cannot resolve %s", t.task, t.node, t.to.Host)
	case t.dials[0].addr.String() == t.to.Host:
		addLine("%s on %s connects to %s", t.task, t.node, t.to)
	default:
		var found []string
		for _, s := range t.dials {
			found = append(found, s.addr.String())
		}
		addLine("%s on %s resolves %s to %s", t.task, t.node, t.to.Host, strings.Join(found, " and "))
	}
	for _, s := range t.dials {
		addLine("%s is %s", s.addr, s.place)
		for _, e := range s.backends {
			addLine("%s on %s %s", e.task, e.node, e.condition(t.to.Port))
		}
		lines = append(lines, s.idle...)
	}
	if lines = append(lines, t.findings...); len(t.remoteNodes) > 0 && len(t.findings) == 0 {
		addLine("full-size packets get through from %s to %s", t.node, strings.Join(t.remoteNodes, " and "))
	}
	for _, s := range t.dials {
		at := port.Destination{Host: s.addr.String(), Port: t.to.Port}
		switch {
		case s.failure != "":
			addLine("%s: %s", at, s.failure)
		case t.to.Port == port.UDP(t.to.Port.Number):
			addLine("%s: a packet was sent, and was not rejected", at)
		default:
			addLine("%s: connected", at)
		}
	}
	return lines
}

// String describes the owner of the address.
func (p place) String() string {
	switch p.kind {
	case sourceItself:
		return p.name + " itself"
	case service:
		return fmt.Sprintf("service %s in network %s", p.name, p.network)
	case task:
		return fmt.Sprintf("%s in network %s", p.name, p.network)
	case unassigned:
		return fmt.Sprintf("in network %s, but not assigned", p.network)
	case published:
		return fmt.Sprintf("node %s, where service %s publishes that port", p.name, p.publisher)
	case nodeAddress:
		return fmt.Sprintf("node %s, where no service publishes that port", p.name)
	case outside:
	}
	return "outside of the cluster"
}

// listensExternally reports whether the task listens on a non-loopback address.
func (e backend) listensExternally() bool {
	return slices.ContainsFunc(e.listens, func(a string) bool { return !isLoopback(a) })
}

func isLoopback(text string) bool {
	a, err := netip.ParseAddr(text)
	return err == nil && a.IsLoopback()
}

// condition describes whether the task listens on the port.
func (e backend) condition(to port.Key) string {
	to.Number = e.port
	switch {
	case e.queryErr != "":
		return "could not be checked for listening ports: " + e.queryErr
	case len(e.listens) == 0:
		return fmt.Sprintf("does not listen on port %s", to)
	case !e.listensExternally():
		return fmt.Sprintf("listens on port %s on loopback only, at %s", to, strings.Join(e.listens, " and "))
	}
	return fmt.Sprintf("listens on port %s", to)
}

// fault returns the cause of the failure, or "" if every backend accepts connections.
func (t *traceResult) fault() string {
	switch {
	// Report a failed DNS lookup only if no service has that name. A service name is not forwarded to external DNS, so
	// explainUnresolved explains that case instead.
	case t.lookupFailure != "" && t.known == nil:
		return fmt.Sprintf("%s cannot look up %s: %s", t.task, t.to.Host, t.lookupFailure)
	case len(t.dials) == 0:
		return t.explainUnresolved()
	}
	for _, s := range t.dials {
		if s.failure == "" {
			continue
		}
		if reason := t.explainBlocked(s); reason != "" {
			return reason
		}
	}
	for _, s := range t.dials {
		for _, e := range s.backends {
			// If there is a single backend and the connection succeeded, that backend works, whatever
			// the listener check found.
			if s.failure == "" && len(s.backends) == 1 || e.listensExternally() || s.kind == sourceItself && len(e.listens) > 0 {
				continue
			}
			reason := fmt.Sprintf("%s on %s %s", e.task, e.node, e.condition(t.to.Port))
			if len(e.listens) > 0 {
				reason += ": its process must listen on 0.0.0.0"
			}
			return reason
		}
	}
	if len(t.findings) > 0 {
		return t.findings[0]
	}
	for _, s := range t.dials {
		if s.failure != "" {
			return fmt.Sprintf("%s does not respond to %s: %s", port.Destination{Host: s.addr.String(), Port: t.to.Port}, t.task, s.failure)
		}
	}
	return ""
}

// explainBlocked returns the cluster rule or missing object that keeps the task from reaching an
// address.
func (t *traceResult) explainBlocked(s dialResult) string {
	switch s.kind {
	case service, task:
		switch {
		case s.network == network.Ingress:
			return fmt.Sprintf("%s uses %s only for published ports: connect to those at any node's address, or to %s by name in a shared network", s.name, s.addr, s.name)
		case !s.shared:
			return fmt.Sprintf("%s is not in network %s: connect it with \"muster service update --network-add %s %s\"", t.task, s.network, s.network, t.service)
		case len(s.backends) == 0 && !s.listed:
			return explainNoBackends(s.name, s.place)
		}
		return s.denial
	case published:
		if len(s.backends) == 0 && !s.listed {
			return explainNoBackends(s.publisher, s.place)
		}
		return s.denial
	case unassigned:
		return fmt.Sprintf("%s is not assigned in network %s: any task that had it no longer exists", s.addr, s.network)
	case nodeAddress:
		if s.own && !t.hostAccess {
			return fmt.Sprintf("no service publishes port %s, and a task reaches nothing else on its own node unless it is in a network with --opt host-access", t.to.Port)
		}
	case outside:
		if t.internal {
			return fmt.Sprintf("%s has no route out of the cluster: all its networks are internal (%s)", t.task, strings.Join(t.networks, ", "))
		}
	case sourceItself:
	}
	return ""
}

// explainNoBackends explains why no task of a service accepts connections.
func explainNoBackends(name string, p place) string {
	if len(p.idle) == 0 {
		return fmt.Sprintf("service %s has no task: \"muster service ps %s\" shows what happened to its tasks", name, name)
	}
	return fmt.Sprintf("no task of service %s accepts connections: %s", name, p.idle[0])
}

// explainUnresolved explains why a name does not resolve.
func (t *traceResult) explainUnresolved() string {
	k := t.known
	if k == nil {
		if t.internal {
			return fmt.Sprintf("no service has the name %s, and %s cannot use external DNS: all its networks are internal", t.to.Host, t.task)
		}
		return fmt.Sprintf("cannot resolve %s: no service has that name, and the name servers of %s have no record of it", t.to.Host, t.node)
	}
	for _, n := range k.networks {
		if network.IsPredefined(n) {
			return fmt.Sprintf("service %s uses network %s, which has no service discovery", k.name, n)
		}
		if !slices.Contains(t.networks, n) {
			continue
		}
		if len(k.backends) == 0 {
			return explainNoBackends(k.name, k.place)
		}
		return fmt.Sprintf("%s and %s are both in network %s, but %s has not applied that yet: run \"muster node doctor\" there", t.service, k.name, n, t.node)
	}
	add := "create one with \"muster network create\", and connect both with \"muster service update --network-add\""
	switch {
	case len(k.networks) > 0:
		add = fmt.Sprintf("connect %s with \"muster service update --network-add %s %s\"", t.service, k.networks[0], t.service)
	case len(t.networks) > 0:
		add = fmt.Sprintf("connect %s with \"muster service update --network-add %s %s\"", k.name, t.networks[0], k.name)
	}
	return fmt.Sprintf("%s and %s have no network in common: %s", t.service, k.name, add)
}
