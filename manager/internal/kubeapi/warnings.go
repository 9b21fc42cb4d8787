package kubeapi

import (
	"context"
	"slices"

	"github.com/muster/muster/internal/task/undo"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/manager/internal/admit/probe"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// warnings returns the warnings of a write. st is the state after it.
func (s *Server) warnings(ctx context.Context, st *state.State, review admit.Result, r *kubepb.WriteDocumentsRequest) (all []string) {
	var declared []*clusterpb.Service
	for _, want := range r.GetObjects().GetServices() {
		if svc, ok := st.ServiceByName(want.GetSpec().GetName()); ok {
			declared = append(declared, svc)
		}
	}
	if len(declared)+len(r.GetBalancers()) > 0 {
		all = s.Findings.Warnings(st, state.StackServices(st, r.GetStack())...)
	}
	all = append(all, probe.Checks{Findings: s.Fit.Warnings}.Warnings(ctx, st, nil, declared...)...)
	if review.Before != nil {
		all = slices.Concat(all, trustWarnings(review.Before, st), authz.NewConflicts(review.Before, st, r))
	}
	if !r.GetUndo() {
		return append(all, review.Warnings(admit.Kubernetes)...)
	}
	for _, svc := range review.Services {
		if svc.Old != nil {
			all = append(all, undo.ServiceWarnings(svc.Old, restored(svc.New), state.StackServices(review.Before, r.GetStack()))...)
		}
	}
	return append(all, review.Warnings(admit.Kubernetes, admit.GuardsOff)...)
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
