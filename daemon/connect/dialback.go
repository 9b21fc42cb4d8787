package connect

import (
	"cmp"
	"context"
	"net"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/muster/muster/dispatcher/agent"
	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/proto/call"
	memberpb "github.com/muster/muster/proto/member/v1"
)

// handshakeTimeout limits how long a silent client can delay the end of DialBack.
const handshakeTimeout = 15 * time.Second

// DialBack returns the first of one or two addresses at which the leader reaches this joining node, or "" if the
// manager is too old for the test. It serves only the TLS handshake on the control port, and then closes that port.
// FailedPrecondition means that the leader reached none of the addresses.
func (c Connector) DialBack(ctx context.Context, manager string, port net.Listener, addrs []string) (reached string, err error) {
	identity := mtls.Server{Credentials: c.Credentials, Protocols: map[string]call.Callers{listen.ProtocolGRPC: call.Manager}}
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(identity.TLS())), grpc.ConnectionTimeout(handshakeTimeout))
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(port) }) // a failure makes the node unreachable, which is the result
	defer serving.Wait()
	defer server.Stop()
	test := func(ctx context.Context, addr string) (struct{}, error) {
		return struct{}{}, c.AskAny(ctx, func() []string { return []string{manager} }, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := memberpb.NewMemberServiceClient(conn).DialBack(ctx, &memberpb.DialBackRequest{Addr: addr})
			return err
		})
	}
	for a := range agent.Beside(ctx, addrs, test, func(struct{}) {}) {
		switch {
		case errdefs.IsNotImplemented(a.Err) || errdefs.IsPermissionDenied(a.Err):
			return "", nil
		case a.Err == nil && a.Addr == addrs[0]:
			return a.Addr, nil
		case a.Err == nil:
			reached = a.Addr
		case a.Addr == addrs[0]:
			err = a.Err
		}
	}
	if reached != "" {
		return reached, nil
	}
	return "", cmp.Or(err, context.Cause(ctx))
}
