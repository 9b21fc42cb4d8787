package forward

import (
	"context"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
)

// Inside is the in-process server that handles forwarded calls. It listens in memory, so that only this process can
// reach it. It also checks the caller again.
type Inside struct {
	// Conn is a connection to the server.
	Conn *grpc.ClientConn

	listener *bufconn.Listener
	server   *grpc.Server
}

// NewInside creates a server and calls register to add its services. The "users" argument is nil if users' calls are
// authorized before they are forwarded.
func NewInside(register func(grpc.ServiceRegistrar), effectiveRole mtls.Standing, users mtls.Users) (*Inside, error) {
	gate := mtls.Gate{Peer: call.Forwarded, Standing: effectiveRole, Users: users}
	in := &Inside{listener: bufconn.Listen(1 << 18)}
	opts := append(append(rpcerror.ServerOptions(), gate.ServerOptions()...), grpc.MaxRecvMsgSize(call.MaxMessage))
	in.server = grpc.NewServer(opts...)
	register(in.server)
	var err error
	in.Conn, err = grpc.NewClient("passthrough:inside",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return in.listener.DialContext(ctx) }),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(call.MaxMessage)),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, fmt.Errorf("connect to the in-process server: %w", err)
	}
	return in, nil
}

// Run serves until ctx is done, which aborts the calls in progress.
func (in *Inside) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, in.server.Stop)
	defer stop()
	if err := in.server.Serve(in.listener); err != nil && !errors.Is(err, grpc.ErrServerStopped) && ctx.Err() == nil {
		return fmt.Errorf("run the in-process server: %w", err)
	}
	return in.Conn.Close()
}
