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
)

// podAccess describes how the nodes' own processes reach the pod network. It is zero if there is no such network.
type podAccess struct {
	// subnets are the network's IPv4 subnets: the current one, then the former ones.
	subnets []netip.Prefix
	// gateway and hostClient are PodGateway and HostClient of ruleset.Names.
	gateway, hostClient netip.Addr
}

func podAccessOf(w *desired.Want) (p podAccess) {
	if w.PodNetwork == "" {
		return p
	}
	for _, subnet := range desired.NetworksByID(w.Networks)[w.PodNetwork].Subnets {
		if subnet.Addr().Is4() {
			p.subnets = append(p.subnets, subnet.Masked())
		}
	}
	if len(p.subnets) == 0 { // the network overlaps a host network
		return p
	}
	p.gateway = desired.GatewayOf(p.subnets[0])
	if w.HostPods {
		p.hostClient = reserved.Tunnel4(w.Self.Index)
	}
	return p
}

// planPodAccess adds the routes and set elements for connections from nodes to pods, and from pods to the kubelet port.
func planPodAccess(s *netstate.State, t *ruleset.Table, w *desired.Want) {
	p := podAccessOf(w)
	if !p.gateway.IsValid() {
		return
	}
	for _, n := range w.Nodes {
		t.PutHome(reserved.NodeMAC(n.Index).HardwareAddr(), p.gateway)
	}
	for _, task := range w.Tasks {
		if !slices.ContainsFunc(task.Attachments, func(a desired.Attachment) bool { return a.Network == w.PodNetwork }) {
			continue
		}
		for _, a := range cidr.OfFamily(desired.TaskAddrs(task), false) {
			ruleset.PutPod(t, a)
		}
	}
	if !p.hostClient.IsValid() {
		return
	}
	for _, subnet := range cidr.Outermost(p.subnets) {
		t.PutTogether(cidr.Host(p.hostClient), subnet)
	}
	for virtual := range desired.VIPEndpoints(w, false) {
		if cidr.Contains(p.subnets, virtual) {
			s.Routes.Add(placeholderRoute(virtual)) // connect(2) needs a route before DNAT
		}
	}
}

// placeholderRoute overrides the "unreachable" route of a subnet for one address. It selects the node's tunnel address
// as the source, but delivers nothing, because no node has the index 0.
func placeholderRoute(to netip.Addr) netstate.Route {
	return netstate.Route{Dev: reserved.Overlay, Dst: cidr.Host(to), Via: reserved.Tunnel4(0), Table: unix.RT_TABLE_MAIN}
}
