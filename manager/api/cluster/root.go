package cluster

import (
	"cmp"
	"context"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/ca"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// RotateRootCA starts a rotation of the root certificate.
func (s *Server) RotateRootCA(ctx context.Context, r *controlpb.RotateRootCARequest) (*controlpb.RotateRootCAResponse, error) {
	written, err := once.Write[*clusterpb.Cluster]{
		Pinned: r.GetVersion() != 0,
		Decide: func(st *state.State) (*raftpb.Change, error) {
			next := cmp.Or(r.GetSpec(), st.Cluster().GetSpec())
			err := cmp.Or(
				feature.RootRotation.Require(st.Cluster(), "rotating the root certificate"),
				once.CheckVersion("the cluster", st.Cluster().GetVersion(), r.GetVersion()),
				spec.ValidateCluster(next),
				validateOIDC(st, next.GetOidc()),
			)
			if err != nil {
				return nil, err
			}
			return s.authority(st).Rotate(ctx, next, r.GetCaCert(), r.GetCaKey())
		},
		Answer: func(st *state.State, _ string) (*clusterpb.Cluster, error) { return st.Cluster(), nil },
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.RotateRootCAResponse{Cluster: written}, nil
}

func (s *Server) authority(st *state.State) ca.Authority {
	return ca.AuthorityOf(st.Cluster(), st.Secrets()).Via(s.ExternalCA)
}
