package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/internal/kuberelay"
	"github.com/muster/muster/dispatcher/mtls"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// RelayedListeners delivers a listener each time the node starts as a manager with a Kubernetes API. Its connections
// come from pods, through their nodes. It is closed when the manager stops.
func RelayedListeners(n *Node) <-chan net.Listener { return n.relayed }

// podAccess connects pods to the Kubernetes API.
type podAccess struct{ *member }

func (m podAccess) isServed() bool { return m.isManager() && m.node.cfg.KubeAddr != "" }

// accept passes relayed connections to the Kubernetes API. Call it before the control port runs.
func (m podAccess) accept(ctx context.Context) {
	if !m.isServed() {
		return
	}
	l := m.listener.For(kuberelay.Protocol)
	go func() {
		select {
		case m.node.relayed <- l:
		case <-ctx.Done():
		}
	}()
}

// dial opens a connection for the relay to the manager at addr.
func (m podAccess) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := m.connect.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(conn, mtls.ClientTLS(m.holder.Current, mtls.AnyManager(), kuberelay.Protocol))
	if err := secure.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("manager at %s: %w", addr, errors.Join(err, conn.Close()))
	}
	return secure, nil
}

// Accounts provides the content of the service account files of a node's pods.
type Accounts struct{ Node *Node }

// Roots returns the root certificates that the node trusts, or nil if it is not in a cluster.
func (a Accounts) Roots() []byte {
	m := a.Node.member.Load()
	if m == nil {
		return nil
	}
	return m.holder.Current().RootPEM
}

// Token requests a token from the leader. Unavailable means that no manager could respond yet.
func (a Accounts) Token(ctx context.Context, r *kubepb.IssueTokenRequest) (token string, err error) {
	m := a.Node.member.Load()
	if m == nil {
		return "", fmt.Errorf("this node has not joined a cluster yet: %w", errdefs.ErrUnavailable)
	}
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	// Nearly every pod needs a token, so share one connection.
	err = m.uplink.Call(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		issued, err := kubepb.NewTokenServiceClient(conn).IssueToken(ctx, r)
		token = issued.GetToken()
		return err
	})
	if errdefs.IsDeadlineExceeded(err) {
		return "", fmt.Errorf("no response within %s: %w", inventoryTimeout, errdefs.ErrUnavailable)
	}
	return token, err
}
