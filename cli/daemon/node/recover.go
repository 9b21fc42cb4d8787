package node

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore"
)

// forceNewCluster makes this manager the only one, with the state it has: the
// way out when the majority of the managers is lost for good. Services, nodes
// and tokens stay; the other managers must be wiped before they join again.
func (n *Node) forceNewCluster(ctx context.Context) (*nodepb.InitClusterResponse, error) {
	m := n.member.Load()
	if m == nil || m.store == nil {
		return nil, fmt.Errorf("--force-new-cluster continues from the state of a manager, which this node is not: %w", errdefs.ErrFailedPrecondition)
	}
	again, err := n.restart(ctx, m, func(ctx context.Context) (*member, error) {
		// Nobody is talked to: the transport only lends its address.
		store := n.cfg.raft(m.identity().NodeID)
		_, store.Transport = raft.NewInmemTransport(raft.ServerAddress(m.settings.Advertise.String()))
		if err := raftstore.ForceNewCluster(ctx, store); err != nil {
			return nil, err
		}
		return n.startMember(ctx, m.settings, m.holder.Current(), nil)
	})
	if err != nil {
		return nil, err
	}
	if err := again.store.AwaitLeadership(ctx); err != nil {
		return nil, err
	}
	st := again.store.State()
	return initResponse(m.settings, m.identity().NodeID, st.Cluster().GetRootCa(), st.Secrets())
}
