// Package autoscale handles user requests about service autoscaling. It also handles wake requests,
// which a node sends when a client connects to a service that is scaled to zero.
package autoscale

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/proto/autoscale"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// maxWakes is how many services a node may name in one call.
const maxWakes = 4096

// Server implements AutoscaleService.
type Server struct {
	autoscalepb.UnimplementedAutoscaleServiceServer

	Store once.Store
	// Status returns the autoscaler's latest evaluation of a service, or nil.
	Status func(*clusterpb.Service) *autoscalepb.Status
}

// SetAutoscale replaces or removes the policy of a service.
func (s *Server) SetAutoscale(ctx context.Context, r *autoscalepb.SetAutoscaleRequest) (*autoscalepb.SetAutoscaleResponse, error) {
	svc, err := once.Write[*clusterpb.Service]{
		Pinned: r.GetVersion() != 0,
		Decide: func(st *state.State) (*raftpb.Change, error) { return setPolicy(st, r) },
		Answer: lookup.Service,
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &autoscalepb.SetAutoscaleResponse{Service: credential.Redact(svc), Warnings: warnings(svc)}, nil
}

func setPolicy(st *state.State, r *autoscalepb.SetAutoscaleRequest) (*raftpb.Change, error) {
	svc, err := lookup.Service(st, r.GetService())
	if err != nil {
		return nil, err
	}
	if err := once.CheckVersion("service "+svc.GetSpec().GetName(), svc.GetVersion(), r.GetVersion()); err != nil {
		return nil, err
	}
	p := r.GetPolicy()
	if p == nil {
		return state.AutoscaleService(svc, nil, 0, ""), nil
	}
	reason := fmt.Sprintf("the replica range was set to %d to %d", p.GetMin(), p.GetMax())
	return state.AutoscaleService(svc, p, autoscale.Clamp(p, spec.Replicas(svc.GetSpec())), reason), autoscale.Validate(p, svc.GetSpec())
}

// warnings returns warnings about autoscaling behavior that the user may not expect.
func warnings(svc *clusterpb.Service) []string {
	switch s, on := svc.GetSpec(), autoscale.Policy(svc) != nil; {
	case on && svc.GetPausedToZero():
		return []string{fmt.Sprintf("service %s is paused: it is not scaled until it is resumed", s.GetName())}
	case !on && s.GetReplicated() != nil && spec.Replicas(s) == 0:
		return []string{fmt.Sprintf("service %s has no replicas, and refuses connections until it is scaled up", s.GetName())}
	}
	return nil
}

// GetAutoscale returns a service with its latest measurements.
func (s *Server) GetAutoscale(_ context.Context, r *autoscalepb.GetAutoscaleRequest) (*autoscalepb.GetAutoscaleResponse, error) {
	svc, err := lookup.Service(s.Store.State(), r.GetService())
	if err != nil {
		return nil, err
	}
	return &autoscalepb.GetAutoscaleResponse{Service: credential.Redact(svc), Status: s.Status(svc)}, nil
}

// WakeServices scales each listed service that is asleep to one replica. Workers may call it,
// because any client can cause the same effect by connecting to the service.
func (s *Server) WakeServices(ctx context.Context, r *autoscalepb.WakeServicesRequest) (*autoscalepb.WakeServicesResponse, error) {
	nodeID, err := call.Node(ctx)
	if err != nil {
		return nil, err
	}
	if n := len(r.GetServiceIds()); n > maxWakes {
		return nil, fmt.Errorf("%d services to wake: at most %d at a time: %w", n, maxWakes, errdefs.ErrInvalidArgument)
	}
	n, _ := s.Store.State().Node(nodeID)
	reason := "a connection is waiting on node " + n.GetDescription().GetHostname()
	for _, id := range r.GetServiceIds() {
		svc, _ := s.Store.State().Service(id)
		if !autoscale.Asleep(svc) {
			continue
		}
		// No request ID is needed, because a retry finds the service awake. A conflict is harmless: either another node
		// has already woken the service, or the calling node will retry.
		_, err := s.Store.ProposeRequest(ctx, state.Request{}, state.AutoscaleService(svc, autoscale.Policy(svc), 1, reason))
		if err != nil && !errdefs.IsConflict(err) && !errdefs.IsNotFound(err) {
			return nil, err
		}
	}
	return &autoscalepb.WakeServicesResponse{}, nil
}
