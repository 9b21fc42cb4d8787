package node

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/dispatcher/mtls"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	memberpb "github.com/muster/muster/proto/member/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// join joins this node to a cluster with a join token.
func (n *Node) join(ctx context.Context, r *nodepb.JoinClusterRequest) (*nodepb.JoinClusterResponse, error) {
	end, err := n.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	if m := n.member.Load(); m != nil && m.holder.Current().Check(time.Now()) != nil {
		return m.rejoin(ctx, r)
	}
	if err := n.checkNotMember(); err != nil {
		return nil, err
	}
	h, err := n.cfg.Network.Host()
	if err != nil {
		return nil, err
	}
	s, err := h.Resolve(r.GetAdvertiseAddr(), r.GetListenAddr(), r.GetDataPathAddr())
	if err == nil {
		err = s.CheckShared()
	}
	if err != nil {
		return nil, err
	}
	remote := address.WithPort(r.GetRemoteAddr())
	s.Managers = []string{remote}
	// Detect a port conflict before the cluster registers this node.
	if err := checkPortFree(n.cfg.Network, s); err != nil {
		return nil, err
	}
	credentials, resp, err := mtls.Join(ctx, remote, r.GetToken(), grpc.WithContextDialer(n.cfg.Network.Dial))
	if err != nil {
		return nil, err
	}
	if err = h.MustBeApart(resp.GetSubnets()); err == nil {
		err = n.become(ctx, s, credentials, origin{format: resp.GetFormat()})
	}
	if err != nil {
		n.undoJoin(ctx, remote, credentials)
		return nil, err
	}
	id := credentials.Identity
	if a := r.GetAvailability(); a != clusterpb.NodeSpec_AVAILABILITY_UNSPECIFIED && a != clusterpb.NodeSpec_AVAILABILITY_ACTIVE {
		if err := n.sendAvailability(ctx, a); err != nil {
			return nil, fmt.Errorf("this node has joined, but its availability is not set (%w): use \"muster node update --availability\" on a manager", err)
		}
	}
	return &nodepb.JoinClusterResponse{NodeId: id.NodeID, Role: id.Role}, nil
}

// checkPortFree checks that the control port is free.
func checkPortFree(network Network, s address.Settings) error {
	port, err := network.Listen(s.Listen.String())
	if err != nil {
		return s.ExplainListen(err)
	}
	return port.Close()
}

// undoJoin removes this node from the cluster after it was issued a certificate but failed to become a
// member.
func (n *Node) undoJoin(ctx context.Context, manager string, credentials *mtls.Credentials) {
	ctx = context.WithoutCancel(ctx)
	err := connectAs(n, credentials).Forget(ctx, func() []string { return []string{manager} })
	if err != nil {
		n.log.WarnContext(ctx, "the cluster still lists this node, which did not join: remove it with muster node rm",
			"id", credentials.Identity.NodeID, "err", err)
	}
}

// availabilityTimeout limits the request that reports the availability to the managers.
const availabilityTimeout = 10 * time.Second

// sendAvailability sends this node's initial availability to the managers.
func (n *Node) sendAvailability(ctx context.Context, a clusterpb.NodeSpec_Availability) error {
	ctx, cancel := context.WithTimeout(ctx, availabilityTimeout)
	defer cancel()
	return n.member.Load().callManager(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := memberpb.NewMemberServiceClient(conn).Introduce(ctx, &memberpb.IntroduceRequest{Availability: a})
		return err
	})
}
