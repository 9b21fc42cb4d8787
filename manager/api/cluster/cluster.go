// Package cluster handles user requests about the cluster as a whole.
package cluster

import (
	"cmp"
	"context"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/image/imagescope"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/ca"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/oidc"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Members is the part of the raft membership that the cluster calls need.
type Members interface {
	// Leader returns the leader's node ID and raft address, or empty strings if there is no leader.
	Leader() (nodeID, addr string)
}

// Server implements ClusterService.
type Server struct {
	controlpb.UnimplementedClusterServiceServer

	Store   once.Store
	Members Members
	// ExternalCA is the client for external certificate authorities.
	ExternalCA ca.Client
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
}

var _ controlpb.ClusterServiceServer = (*Server)(nil)

// GetCluster returns the cluster. The response omits the cluster's own secrets, which are stored in a separate object.
func (s *Server) GetCluster(context.Context, *controlpb.GetClusterRequest) (*controlpb.GetClusterResponse, error) {
	return &controlpb.GetClusterResponse{Cluster: s.Store.State().Cluster()}, nil
}

// UpdateCluster replaces the settings.
func (s *Server) UpdateCluster(ctx context.Context, r *controlpb.UpdateClusterRequest) (*controlpb.UpdateClusterResponse, error) {
	written, err := once.Write[*clusterpb.Cluster]{
		Pinned: r.GetVersion() != 0,
		Decide: func(st *state.State) (*raftpb.Change, error) {
			if err := cmp.Or(spec.ValidateCluster(r.GetSpec()), validateOIDC(st, r.GetSpec().GetOidc())); err != nil {
				return nil, err
			}
			next, err := s.authority(st).Configure(ctx, r.GetSpec())
			if err != nil {
				return nil, err
			}
			return putSpec(st, cmp.Or(r.GetVersion(), st.Cluster().GetVersion()), next), nil
		},
		Answer: func(st *state.State, _ string) (*clusterpb.Cluster, error) { return st.Cluster(), nil },
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.UpdateClusterResponse{Cluster: written}, nil
}

func validateOIDC(st *state.State, settings *clusterpb.OIDC) error {
	err := oidc.Validate(settings)
	for _, g := range settings.GetGroups() {
		err = cmp.Or(err, imagescope.CheckFormat(st.Cluster(), g.GetGrant()))
	}
	return err
}
