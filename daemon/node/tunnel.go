package node

import (
	"context"
	"net"

	"google.golang.org/grpc/peer"

	"github.com/muster/muster/internal/route/apitunnel"
	capb "github.com/muster/muster/proto/ca/v1"
	"github.com/muster/muster/raftstore/state"
)

// apiOverHTTPS is the cluster setting of that name, in a member's own state.
type apiOverHTTPS struct{ *member }

// extend adds the connections that a manager's proxy relays to those of the control port.
func (m apiOverHTTPS) extend(port net.Listener) net.Listener {
	if !m.isManager() {
		return port
	}
	return apitunnel.Listen(port, m)
}

// Socket implements [apitunnel.Source].
func (m apiOverHTTPS) Socket() string {
	if p, ok := m.machine.Proxy.(interface{ ControlSocket() string }); ok {
		return p.ControlSocket()
	}
	return ""
}

// IsOn implements [apitunnel.Source].
func (m apiOverHTTPS) IsOn() bool { return m.store.State().Cluster().GetSpec().GetApiOverHttps() }

// AwaitOn implements [apitunnel.Source].
func (m apiOverHTTPS) AwaitOn(ctx context.Context) {
	changes := m.store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindCluster })
	defer changes.Close()
	for ctx.Err() == nil && !m.IsOn() {
		select {
		case <-changes.C:
			changes.Take()
		case <-ctx.Done():
		}
	}
}

// isRelayedJoin reports whether a call requests a node's certificate through the HTTPS port. A leaked join token must be
// useless outside the firewall, because a manager's certificate can impersonate the cluster to its users.
func isRelayedJoin(ctx context.Context, method string) bool {
	p, ok := peer.FromContext(ctx)
	return ok && apitunnel.IsRelayed(p.LocalAddr) && method == capb.CAService_IssueNodeCertificate_FullMethodName
}
