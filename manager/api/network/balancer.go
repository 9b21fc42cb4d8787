package network

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// balancerName returns NAMESPACE/NAME.
func balancerName(b *clusterpb.Balancer) string {
	return b.GetSpec().GetStack() + "/" + b.GetSpec().GetName()
}

// addBalancer describes a connection from a task to a port of a balancer's VIP in network n.
func (p *place) addBalancer(st *state.State, b *clusterpb.Balancer, n *clusterpb.Network, from *clusterpb.Task, to port.Key) {
	i := slices.IndexFunc(b.GetPorts(), func(bp *clusterpb.BalancerPort) bool {
		return port.Key{Protocol: port.Protocol(bp), Number: bp.GetPort()} == to
	})
	if i < 0 {
		p.denial = fmt.Sprintf("Kubernetes Service %s has no port %s", p.name, to)
		return
	}
	p.addSelected(st, b, b.GetPorts()[i])
	for _, target := range p.backends {
		t, _ := st.Task(target.taskID)
		if svc, ok := st.Service(t.GetServiceId()); ok && t.GetId() != from.GetId() {
			p.denial = cmp.Or(p.denial, denialReason(st, kubepod.WithPolicyOf(svc.GetSpec(), t), n, from, port.Key{Protocol: to.Protocol, Number: target.port}))
		}
	}
}

// addNodePort describes a connection from a task to a published port, and reports whether a balancer publishes it.
func (p *place) addNodePort(st *state.State, from *clusterpb.Task, to port.Key) bool {
	for b := range state.Balancers(st) {
		for _, bp := range b.GetPorts() {
			for _, pub := range bp.GetPublished() {
				if (port.Key{Protocol: port.Protocol(bp), Number: pub.GetPort()}) != to {
					continue
				}
				p.kind, p.publisher = published, balancerName(b)
				if !spec.AdmitsClient(&clusterpb.Port{Allow: pub.GetAllow()}, network.Answering(from.GetAttachments())) {
					p.denial = fmt.Sprintf("service %s publishes port %s only for %s", p.publisher, to, strings.Join(pub.GetAllow(), " and "))
				}
				p.addSelected(st, b, bp)
				return true
			}
		}
	}
	return false
}

// addSelected records the tasks that a balancer selects as the backends of one of its ports.
func (p *place) addSelected(st *state.State, b *clusterpb.Balancer, bp *clusterpb.BalancerPort) {
	p.listed = len(b.GetSpec().GetAddresses()) > 0
	for _, svc := range state.StackServices(st, b.GetSpec().GetStack()) {
		selects := func(t *clusterpb.Task) bool { return spec.BalancerSelects(b.GetSpec(), svc.GetSpec(), t) }
		if !slices.ContainsFunc(slices.Collect(st.TasksOf(svc.GetId())), selects) {
			continue
		}
		p.addBackends(st, svc, func(t *clusterpb.Task) uint32 {
			if !selects(t) {
				return 0
			}
			return spec.BalancerTarget(bp, t.GetSpec())
		})
	}
}
