package legacy

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/proto/call"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	replicapb "github.com/muster/muster/proto/replica/v1"
)

// errOldPeer is the error for a peer that has not been upgraded.
var errOldPeer = errdefs.ErrFailedPrecondition.WithMessage(
	"the node runs release " + release + ", which cannot be mixed with later ones: upgrade it")

// Fence separates a migrated node from daemons of the old release. The two releases use the same protocol names with
// different encodings, so an exchange of log entries would corrupt both sides.
type Fence struct {
	// Active is the result of [IsMigrated]. An inactive fence has no effect.
	Active bool
	// Connect returns a gRPC connection to a node. Its calls return errdefs errors.
	Connect func(nodeID, addr string) (*grpc.ClientConn, error)
	Log     *slog.Logger
}

// RaftDialer opens a raft connection to a manager.
type RaftDialer = func(ctx context.Context, nodeID, addr string) (net.Conn, error)

// Dialer returns a dialer that rejects old managers. It detects them by first calling a method that the
// old release does not have.
func (f Fence) Dialer(dial RaftDialer) RaftDialer {
	if !f.Active {
		return dial
	}
	return func(ctx context.Context, nodeID, addr string) (net.Conn, error) {
		conn, err := f.Connect(nodeID, addr)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		switch _, err := replicapb.NewDigestServiceClient(conn).ListDigests(ctx, &replicapb.ListDigestsRequest{}); {
		case call.IsUnknownMethod(err):
			return nil, errOldPeer
		case errdefs.IsUnavailable(err), errors.Is(ctx.Err(), context.DeadlineExceeded):
			return nil, err
		}
		return dial(ctx, nodeID, addr)
	}
}

// Listener returns a raft listener that closes the connections of old managers.
func (f Fence) Listener(l net.Listener) net.Listener {
	if !f.Active {
		return l
	}
	return fencedListener{l, f.Log}
}

type fencedListener struct {
	net.Listener
	log *slog.Logger
}

// Accept recognizes an old manager by the TLS server name, which later releases set to the node ID.
func (l fencedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if secure, ok := conn.(*tls.Conn); !ok || secure.ConnectionState().ServerName != "muster-manager" {
			return conn, err
		}
		l.log.Debug("rejected a raft connection", "from", conn.RemoteAddr(), "err", errOldPeer)
		_ = conn.Close()
	}
}

// ServerOption rejects the sessions of old workers, which could not decode their assignments.
func (f Fence) ServerOption() grpc.ServerOption {
	if !f.Active {
		return grpc.EmptyServerOption{}
	}
	return grpc.ChainStreamInterceptor(func(srv any, in grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if info.FullMethod == dispatchpb.DispatcherService_Session_FullMethodName {
			in = fencedSession{in}
		}
		return next(srv, in)
	})
}

type fencedSession struct{ grpc.ServerStream }

// RecvMsg recognizes an old worker by its registration, which has no instance ID.
func (s fencedSession) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if r, _ := m.(*dispatchpb.SessionRequest); err == nil && r.GetRegister() != nil && r.GetRegister().GetInstance() == "" {
		return errOldPeer
	}
	return err
}
