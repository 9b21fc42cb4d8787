// Package node implements the API for nodes.
package node

import (
	"cmp"
	"context"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/rehearsal"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/page"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Members is the part of raft membership that the node API uses.
type Members interface {
	// Leader returns the leader's node ID and raft address, or empty strings if there is no leader.
	Leader() (nodeID, addr string)
	// Reachable reports for each voter whether the leader can reach it. It returns nil on a follower,
	// which lacks this information.
	Reachable() map[string]bool
	// Removable returns an error if removing these managers would lose the quorum.
	Removable(ctx context.Context, nodeIDs ...string) error
	// RemoveMember removes a voter, unless that would lose the quorum.
	RemoveMember(ctx context.Context, nodeID string) error
}

// Server implements NodeService.
type Server struct {
	controlpb.UnimplementedNodeServiceServer

	Store   once.Store
	Members Members
	// Gossip returns the gossip membership status of each node, by node ID.
	Gossip func() map[string]string
}

var _ controlpb.NodeServiceServer = (*Server)(nil)

// ListNodes returns every node as the leader sees it, a page at a time.
func (s *Server) ListNodes(_ context.Context, r *controlpb.ListNodesRequest) (*controlpb.ListNodesResponse, error) {
	p, err := page.Of("nodes", r)
	if err != nil {
		return nil, err
	}
	resp := &controlpb.ListNodesResponse{}
	resp.Nodes, resp.NextPageToken = page.Cut(p, s.Store.State().Nodes(), (*clusterpb.Node).GetId, s.viewer())
	return resp, nil
}

// GetNode returns one node.
func (s *Server) GetNode(_ context.Context, r *controlpb.GetNodeRequest) (*controlpb.GetNodeResponse, error) {
	n, err := lookup.Node(s.Store.State(), r.GetNode())
	if err != nil {
		return nil, err
	}
	return &controlpb.GetNodeResponse{Node: s.viewer()(n)}, nil
}

// viewer returns a function that builds a node's view. The view includes status information that is not in the
// replicated state.
func (s *Server) viewer() func(*clusterpb.Node) *controlpb.NodeView {
	leader, _ := s.Members.Leader()
	reachable, gossip := s.Members.Reachable(), s.Gossip()
	return func(n *clusterpb.Node) *controlpb.NodeView {
		v := &controlpb.NodeView{Node: n, Leader: n.GetId() == leader, Gossip: gossip[n.GetId()]}
		if n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER && reachable != nil {
			v.Manager = controlpb.NodeView_REACHABILITY_UNREACHABLE
			if reachable[n.GetId()] {
				v.Manager = controlpb.NodeView_REACHABILITY_REACHABLE
			}
		}
		return v
	}
}

// UpdateNode replaces a node's spec. A role change only starts here; package membership completes it.
func (s *Server) UpdateNode(ctx context.Context, r *controlpb.UpdateNodeRequest) (*controlpb.UpdateNodeResponse, error) {
	written, err := once.Write[*clusterpb.Node]{
		Pinned: r.GetVersion() != 0,
		Decide: func(st *state.State) (*raftpb.Change, error) {
			n, err := lookup.Node(st, r.GetNode())
			if err != nil {
				return nil, err
			}
			if err := spec.ValidateNode(r.GetSpec()); err != nil {
				return nil, err
			}
			if rehearsal.Of(st.Cluster()) == nil && rehearsal.StandsIn(&clusterpb.Node{Spec: r.GetSpec()}) {
				return nil, errtext.Preconditionf("the label %s lifts placement constraints, and is only allowed in a rehearsal", rehearsal.StandInLabel)
			}
			next, err := withRole(st.Cluster(), n, r.GetSpec())
			if err != nil {
				return nil, err
			}
			return state.PutNode(&raftpb.PutNode{
				Id: n.GetId(), Version: cmp.Or(r.GetVersion(), n.GetVersion()),
				Spec: next, Role: n.GetRole(), RaftAddr: n.GetRaftAddr(),
			}), nil
		},
		Before: s.checkDemotion,
		Answer: lookup.Node,
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.UpdateNodeResponse{Node: written}, nil
}
