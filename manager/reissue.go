package manager

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/ca"
	capb "github.com/muster/muster/proto/ca/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Reissue issues a certificate for this manager's own key, using the root CA on its own disk. It is the recovery path
// for managers whose certificates have expired, for example after the cluster was switched off for months. Normal
// renewal is impossible then, because the other managers reject the expired certificate. The usual renewal rules
// apply.
func (m *Manager) Reissue(ctx context.Context, csrPEM []byte) (*capb.IssueNodeCertificateResponse, error) {
	st, err := raftstore.Recorded(m.cfg.Store)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's root from this manager's own state: %w", err)
	}
	self := call.NewContext(ctx, call.Principal{
		Kind: call.Manager, NodeID: m.cfg.Store.ID(), ClusterID: st.Cluster().GetId(),
	})
	return ca.NewService(readOnlyCAState{st}, m.cfg.ExternalCA, m.cfg.Log.With("part", "ca")).
		IssueNodeCertificate(self, &capb.IssueNodeCertificateRequest{CsrPem: csrPEM})
}

// readOnlyCAState exposes a read-only state to the certificate service.
type readOnlyCAState struct{ state *state.State }

var _ ca.State = readOnlyCAState{}

// Cluster implements ca.State.
func (r readOnlyCAState) Cluster() (ca.Cluster, bool) { return clusterOf(r.state) }

// NodeRole implements ca.State.
func (r readOnlyCAState) NodeRole(nodeID string) (clusterpb.NodeRole, bool) {
	return roleOf(r.state, nodeID)
}

// Removed implements ca.State.
func (r readOnlyCAState) Removed(nodeID string) bool { return removed(r.state, nodeID) }

// RegisterNode implements ca.State.
func (readOnlyCAState) RegisterNode(_ context.Context, nodeID string, _ clusterpb.NodeRole) error {
	return fmt.Errorf("node %s must join through the leader: %w", nodeID, errdefs.ErrUnavailable)
}
