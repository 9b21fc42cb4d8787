package node

import (
	"context"
	"crypto/tls"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/manager"
	"github.com/muster/muster/proto/call"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// Certificate returns the node's current certificate, or nil if the node is not in a cluster.
func Certificate(n *Node) *tls.Certificate {
	m := n.member.Load()
	if m == nil {
		return nil
	}
	return &m.holder.Current().Certificate
}

// documentFeed serves FollowDocuments on the socket, from this manager's own state.
type documentFeed struct {
	kubepb.UnimplementedKubeServiceServer

	node *Node
}

// registerDocumentFeed registers only the stream of KubeService, so that its other methods are forwarded to the leader.
func registerDocumentFeed(s grpc.ServiceRegistrar, n *Node) {
	desc := kubepb.KubeService_ServiceDesc
	desc.Methods = nil
	s.RegisterService(&desc, documentFeed{node: n})
}

// FollowDocuments implements KubeService. The stream ends when the member stops, for example to change its role.
func (f documentFeed) FollowDocuments(_ *kubepb.FollowDocumentsRequest, out grpc.ServerStreamingServer[kubepb.FollowDocumentsResponse]) error {
	m, err := f.node.member.Await(out.Context())
	if err != nil {
		return err
	}
	if m == nil || m.store == nil {
		return errdefs.ErrFailedPrecondition.WithMessage("this node is not a manager, and only managers store Kubernetes objects")
	}
	ctx, cancel := context.WithCancelCause(out.Context())
	defer cancel(nil)
	go func() {
		select {
		case <-m.stopping:
			cancel(errdefs.ErrUnavailable.WithMessage("the manager is stopping"))
		case <-ctx.Done():
		}
	}()
	return manager.FollowDocuments(ctx, m.store, out.Send)
}

// peer identifies a caller on the control port. A user's calls to KubeService must come from a manager's Kubernetes
// API, because nothing else guarantees that the stored Kubernetes documents match the muster objects that were
// translated from them.
func (m controlPort) peer(ctx context.Context) (call.Principal, error) {
	p, err := m.holder.Peer(ctx)
	method, _ := grpc.Method(ctx)
	if isRelayedJoin(ctx, method) {
		return p, errdefs.ErrPermissionDenied.WithMessage("nodes must join at the control port, not at the HTTPS port")
	}
	if err != nil || p.Kind != call.Person || !strings.HasPrefix(method, "/kube.v1.") {
		return p, err
	}
	// Authenticate before denying the call, so that the audit record names the user.
	if p, err = m.users().Authenticate(ctx, p); err != nil {
		return p, err
	}
	return p, errdefs.ErrPermissionDenied.WithMessage("permission denied: only the Kubernetes API may call KubeService: use kubectl")
}
