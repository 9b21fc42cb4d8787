package legacy

import (
	"context"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
)

// NewServer is like grpc.NewServer, but the server also serves the routes of the old release. It
// translates each such call into calls of the current API on the same server. These calls use an
// in-memory connection with the caller's identity, and pass through the interceptors in opts. opts must
// include an unknown service handler.
func NewServer(creds credentials.TransportCredentials, opts ...grpc.ServerOption) *grpc.Server {
	var server *grpc.Server
	intercept := func(srv any, in grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		r, ok := routeOf(info.FullMethod)
		if !ok {
			return next(srv, in)
		}
		return oldStatus(serveLoopback(server, in, r))
	}
	server = grpc.NewServer(append([]grpc.ServerOption{grpc.Creds(loopbackCredentials{creds}), grpc.ChainStreamInterceptor(intercept)}, opts...)...)
	return server
}

// serveLoopback serves one call over its own connection to server.
func serveLoopback(server *grpc.Server, in grpc.ServerStream, r route) error {
	ctx, cancel := context.WithCancel(in.Context())
	defer cancel()
	caller, _ := peer.FromContext(ctx)
	listener := bufconn.Listen(256 << 10)
	defer listener.Close()
	go func() { _ = server.Serve(loopbackListener{listener, caller}) }() // returns when the listener is closed
	conn, err := grpc.NewClient("passthrough:loopback",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(call.MaxMessage)),
		grpc.WithUserAgent(call.UserAgent(release)),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	if call.HasRequestID(ctx) {
		ctx = call.WithRequestID(ctx, call.RequestID(ctx))
	}
	return r.serve(ctx, conn, in)
}

// oldStatus encodes an error for the old client, which recognizes a conflict by the last word of the
// message.
func oldStatus(err error) error {
	s := status.Convert(rpcerror.ToWire(err))
	if s.Code() == codes.Aborted {
		const suffix = ": conflict"
		return status.Error(codes.FailedPrecondition, strings.TrimSuffix(s.Message(), suffix)+suffix)
	}
	return s.Err()
}

// loopbackListener attributes its connections to a caller.
type loopbackListener struct {
	net.Listener
	caller *peer.Peer
}

func (l loopbackListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return loopbackConn{conn, l.caller}, nil
}

type loopbackConn struct {
	net.Conn
	caller *peer.Peer
}

func (c loopbackConn) RemoteAddr() net.Addr { return c.caller.Addr }

// loopbackCredentials give a loopback connection the identity that its caller has proven.
type loopbackCredentials struct {
	credentials.TransportCredentials
}

func (c loopbackCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if loop, ok := conn.(loopbackConn); ok {
		return conn, loop.caller.AuthInfo, nil
	}
	return c.TransportCredentials.ServerHandshake(conn)
}
