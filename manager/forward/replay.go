package forward

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
)

// Successor waits a moment for another leader than the one that a connection leads to, and
// returns the connection to it, or nil.
type Successor func(ctx context.Context, failed *grpc.ClientConn) *grpc.ClientConn

// replayable reports whether this manager may make a call twice: a single read, or a write
// with a request id. That is left to the manager that was asked first.
func replayable(ctx context.Context, rule call.Rule) bool {
	return !rule.Stream && !call.IsForwarded(ctx) && (!rule.Write || call.HasRequestID(ctx))
}

// replay makes the call that in serves on conn, and once more if the leader changes meanwhile.
func replay(ctx context.Context, in grpc.ServerStream, conn *grpc.ClientConn, method string, successor Successor) error {
	outgoing, err := call.Forward(ctx)
	if err != nil {
		return err
	}
	var request, response frame
	defer func() {
		request.data.Free()
		response.data.Free()
	}()
	if err := in.RecvMsg(&request); err != nil {
		return err
	}
	var trailer metadata.MD
	ask := func(conn *grpc.ClientConn) error {
		return cutOff(in, conn.Invoke(outgoing, method, &request, &response, grpc.ForceCodecV2(Codec()), grpc.Trailer(&trailer)), leaderChanged)
	}
	if err = ask(conn); status.Code(err) == codes.Unavailable {
		if next := successor(ctx, conn); next != nil {
			// These refusals would promise that nothing was done, which the first attempt may have.
			if again := ask(next); status.Code(again) != codes.PermissionDenied && !call.IsNoLeader(rpcerror.FromWire(again)) {
				err = again
			}
		}
	}
	in.SetTrailer(trailer)
	if err != nil {
		return err
	}
	return in.SendMsg(&response)
}
