package plan

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/ingress/wireguard"
)

// putRelay adds the entries with which this node passes connections to a manager, and accepts those that a manager has
// relayed for another node.
func (r *tableBuilder) putRelay(w *desired.Want, devices []Overlay) {
	for _, n := range w.Nodes {
		if canRelay(n, devices) {
			r.putManager(n, devices[0])
		}
		if n.Stale {
			r.putStaleNode(n, devices[0])
		}
	}
	for _, t := range w.Tasks { // the relay may balance a local task's connection to another local task
		r.putRelayedTasks(t.Attachments)
	}
	for _, p := range w.Ports {
		if isRelayed(w, p, r.v6) {
			ruleset.PutRelayedPort(r.Table, p.Protocol, p.Published)
		}
	}
	for _, s := range w.Services.All() {
		if r.networks[s.Network].Local {
			continue
		}
		for _, virtual := range cidr.OfFamily(s.Virtual, r.v6) {
			ruleset.PutRelayedVirtual(r.Table, virtual)
		}
	}
}

// canRelay reports whether a node is a manager that all overlays reach.
func canRelay(n desired.Node, devices []Overlay) bool {
	needsKey := devices[len(devices)-1].encrypted
	return desired.MayRelay(n) && (!needsKey || n.Key != wireguard.Key{})
}

func (r *tableBuilder) putManager(n desired.Node, o Overlay) {
	if !n.Stale { // it may relay for a node before this one learns that the node is stale
		ruleset.PutTrustedRelay(r.Table, n.Index)
	}
	for _, tunnel := range cidr.OfFamily(o.Tunnels(n.Index), r.v6) {
		ruleset.PutManager(r.Table, n.Index, tunnel)
		for _, client := range r.hostAddrs(n) {
			r.PutHairpin(client, tunnel)
		}
	}
}

// putStaleNode adds the entries for the connections that a node passes to a relay. The node masquerades some of them, and
// they may be balanced back to it.
func (r *tableBuilder) putStaleNode(n desired.Node, o Overlay) {
	r.putRelayedTasks(n.Attachments)
	for _, tunnel := range cidr.OfFamily(o.Tunnels(n.Index), r.v6) {
		for _, task := range r.ingressAddrs(n.Attachments) {
			r.PutHairpin(tunnel, task)
		}
	}
}

// putRelayedTasks omits the ingress addresses, because a relay masquerades those.
func (r *tableBuilder) putRelayedTasks(attachments []desired.Attachment) {
	for _, at := range attachments {
		if r.networks[at.Network].Ingress {
			continue
		}
		for _, a := range cidr.OfFamily(at.Addrs, r.v6) {
			ruleset.PutRelayedTask(r.Table, a)
		}
	}
}

// isRelayed reports whether another node can serve a port in this node's place. It cannot if the port belongs to this
// node or to one of its addresses.
func isRelayed(w *desired.Want, p desired.Port, v6 bool) bool {
	isReserved := desired.IsOwnPort(w, p) || p.Protocol == unix.IPPROTO_TCP && p.Published == reserved.ProxyRelayPort
	isOnAllAddrs := !p.At.IsValid() || p.At.Bits() == 0 && p.At.Addr().Is6() == v6
	return desired.IsPublished(p) && !p.HostMode && !isReserved && isOnAllAddrs
}

// putStale adds the entries that protect this node from the outdated tables of others.
func (r *tableBuilder) putStale(w *desired.Want, devices []Overlay) {
	for _, n := range w.Nodes {
		if n.Silent {
			ruleset.PutSilent(r.Table, n.Index)
		}
		for _, a := range cidr.OfFamily(n.Retired, r.v6) {
			ruleset.PutRetired(r.Table, a)
		}
	}
	for _, subnet := range r.subnets {
		if gateway, isFree := desired.FreeGateway(w, subnet); isFree {
			ruleset.PutGateway(r.Table, gateway)
		}
	}
	for _, u := range w.Unknown {
		for _, a := range cidr.OfFamily(u.Addrs, r.v6) {
			ruleset.PutUnknownFrom(r.Table, u.Index, a)
			if u.Down {
				r.putUnknownClient(w, devices, u.Index, a)
			}
		}
	}
}

// putUnknownClient adds the entry for the connections from a local address to a down node that has not received it.
func (r *tableBuilder) putUnknownClient(w *desired.Want, devices []Overlay, index uint32, client netip.Addr) {
	i := slices.IndexFunc(r.subnets, func(p netip.Prefix) bool { return p.Contains(client) })
	if i < 0 {
		return
	}
	o := devices[0]
	if cidr.Contains(encryptedSubnets(w, r.v6), client) {
		o = devices[len(devices)-1]
	}
	gateway, isFree := desired.FreeGateway(w, r.subnets[i])
	for _, tunnel := range cidr.OfFamily(o.Tunnels(index), r.v6) {
		if o.carriesPorts() && isFree {
			ruleset.PutUnknownAs(r.Table, tunnel, client, gateway)
		} else {
			ruleset.PutUnknownTo(r.Table, tunnel, client)
		}
	}
}

// planGateways adds routes to the gateways for a loose reverse-path filter. The connection mark routes the replies.
func planGateways(s *netstate.State, w *desired.Want) {
	for _, subnet := range desired.Subnets(w, false) {
		if gateway, isFree := desired.FreeGateway(w, subnet); isFree {
			s.Routes.Add(placeholderRoute(gateway))
		}
	}
}

// planRelayRoutes adds the encrypted networks to a manager's routing table, whose default route is not encrypted.
func (o Overlay) planRelayRoutes(s *netstate.State, w *desired.Want, n desired.Node) {
	if o.carriesPorts() || !n.Manager {
		return
	}
	for _, via := range o.Tunnels(n.Index) {
		for _, subnet := range encryptedSubnets(w, via.Is6()) {
			s.Routes.Add(netstate.Route{Dev: o.Name, Dst: subnet, Via: via, Table: reserved.NodeTable(n.Index), MTU: o.mtuTo(n, via)})
		}
	}
}

// retiredAttachments returns a node's retired addresses with their networks. They need routes for their rejections.
func retiredAttachments(n desired.Node, networks map[string]desired.Network) (list []desired.Attachment) {
	if len(n.Retired) == 0 {
		return nil
	}
	for id, in := range networks {
		isOutside := func(a netip.Addr) bool { return !cidr.Contains(in.Subnets, a) }
		if !in.Local {
			list = append(list, desired.Attachment{Network: id, Addrs: slices.DeleteFunc(slices.Clone(n.Retired), isOutside)})
		}
	}
	return list
}
