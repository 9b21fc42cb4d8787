package kubeapi

import (
	"context"
	"slices"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/manager/internal/admit/probe"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// warnings returns the warnings of a write. st is the state after it.
func (s *Server) warnings(ctx context.Context, st *state.State, review admit.Result, r *kubepb.WriteDocumentsRequest) (all []*controlpb.Warning) {
	var declared []*clusterpb.Service
	for _, want := range r.GetObjects().GetServices() {
		if svc, ok := st.ServiceByName(want.GetSpec().GetName()); ok {
			declared = append(declared, svc)
		}
	}
	if len(declared)+len(r.GetBalancers()) > 0 {
		all = warning.Coded(probe.Finding, s.Findings.Warnings(st, state.StackServices(st, r.GetStack())...))
	}
	checks := probe.Checks{Listeners: probe.ListenerCheck{Node: s.Node}, Findings: s.Fit.Warnings}
	all = append(all, checks.Warnings(ctx, st, publishers(review, r), declared...)...)
	if review.Before != nil {
		all = slices.Concat(all, warning.Coded("lost-trust", trustWarnings(review.Before, st)),
			warning.Coded("binding-conflict", authz.NewConflicts(review.Before, st, r)))
	}
	if !r.GetUndo() {
		return append(all, review.WarningDetails(admit.Kubernetes)...)
	}
	review.Restored = make(map[string]*clusterpb.SpecRecord)
	for _, svc := range review.Services {
		review.Restored[svc.New.GetId()] = restored(svc.New)
	}
	return append(all, review.WarningDetails(admit.Kubernetes, admit.GuardsOff)...)
}

// publishers returns the written services, and a service with the ports of each written balancer.
func publishers(review admit.Result, r *kubepb.WriteDocumentsRequest) []admit.Service {
	if review.After == nil {
		return nil
	}
	all := slices.Clone(review.Services)
	for _, want := range r.GetBalancers() {
		old, _ := state.BalancerByName(review.Before, r.GetStack(), want.GetName())
		next, _ := state.BalancerByName(review.After, r.GetStack(), want.GetName())
		all = append(all, admit.Service{Old: asPublisher(old), New: asPublisher(next)})
	}
	return all
}

func asPublisher(b *clusterpb.Balancer) *clusterpb.Service {
	svc := &clusterpb.Service{}
	for _, p := range b.GetPorts() {
		for _, published := range p.GetPublished() {
			svc.Ports = append(svc.Ports, &clusterpb.Port{Protocol: p.GetProtocol(), Target: p.GetPort(), Published: published.GetPort()})
		}
	}
	return svc
}

// restored returns the newest record of the history that has the service's current version, or nil.
func restored(svc *clusterpb.Service) *clusterpb.SpecRecord {
	present := rollout.Present(svc)
	for _, r := range slices.Backward(svc.GetHistory()) {
		if version.Same(r, present) {
			return r
		}
	}
	return nil
}
