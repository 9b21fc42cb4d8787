package node

import (
	"cmp"
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/host/nodeaddr"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/state"
)

// withRole returns the spec to store for the requested spec. An unset or unchanged role leaves the
// stored role as it is.
func withRole(c *clusterpb.Cluster, n *clusterpb.Node, requested *clusterpb.NodeSpec) (*clusterpb.NodeSpec, error) {
	if want := role.Desired(n); cmp.Or(requested.GetRole(), want) == want {
		next := cmp.Or(proto.CloneOf(requested), &clusterpb.NodeSpec{})
		next.Role = n.GetSpec().GetRole()
		return next, nil
	}
	if requested.GetRole() == role.Manager && n.GetRole() == role.Worker && lifecycle.Down(n) {
		return nil, fmt.Errorf("node %s is down: promote it when it is back, or choose another: %w", n.GetDescription().GetHostname(), errdefs.ErrFailedPrecondition)
	}
	if requested.GetRole() == role.Manager && nodeaddr.IsTunneled(n.GetDescription().GetControlAddr()) {
		return nil, fmt.Errorf("node %s has no inbound port, which a manager needs: choose another node: %w", lifecycle.NodeName(n), errdefs.ErrFailedPrecondition)
	}
	return requested, feature.RoleChanges.Require(c, "changing the role of a node")
}

// checkDemotion rejects a demotion that would lose the quorum, taking into account the demotions already in progress.
// The store checks again when it removes the voter.
func (s *Server) checkDemotion(ctx context.Context, st *state.State, change *raftpb.Change) error {
	put := change.GetPutNode()
	if n, _ := st.Node(put.GetId()); put.GetSpec().GetRole() != role.Worker || role.Desired(n) == role.Worker {
		return nil
	}
	leaving := []string{put.GetId()}
	for n := range st.Nodes() {
		if n.GetRole() == role.Manager && role.Desired(n) == role.Worker {
			leaving = append(leaving, n.GetId())
		}
	}
	return s.Members.Removable(ctx, leaving...)
}
