package routeapi

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/once"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// RetryCertificate ends the backoff of a host's order. It keeps the number of failures, so another failure continues
// the backoff.
func (s *Server) RetryCertificate(ctx context.Context, r *controlpb.RetryCertificateRequest) (*controlpb.RetryCertificateResponse, error) {
	return once.Write[*controlpb.RetryCertificateResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			h, _ := st.Host(r.GetHost())
			switch {
			case len(h.GetRoutes()) == 0:
				return nil, fmt.Errorf(`no route has the host %s; see "muster route ls": %w`, text.Quote(r.GetHost()), errdefs.ErrNotFound)
			case h.GetOrder() == nil:
				return nil, fmt.Errorf(`host %s has no failed certificate order; see "muster route ls": %w`, h.GetId(), errdefs.ErrFailedPrecondition)
			case state.IsOrdering(h):
				return nil, nil
			}
			order := proto.CloneOf(h.GetOrder())
			order.RetryAt = nil
			return state.SetCertificate(h, h.GetCertificate(), order), nil
		},
		Answer: func(*state.State, string) (*controlpb.RetryCertificateResponse, error) {
			return &controlpb.RetryCertificateResponse{}, nil
		},
	}.Do(ctx, s.Store)
}
