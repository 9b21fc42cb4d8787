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

// Successor waits briefly for a new leader, which must differ from the target of the failed connection. It returns a
// connection to the new leader, or nil.
type Successor func(ctx context.Context, failed *grpc.ClientConn) *grpc.ClientConn

// replayable reports whether this manager may retry a call: a unary read, or a write with a request
// ID. Only the manager that first received the call retries it.
func replayable(ctx context.Context, rule call.Rule) bool {
	return !rule.Stream && !call.IsForwarded(ctx) && (!rule.Write || call.HasRequestID(ctx))
}

// replay forwards the incoming call on conn, and retries it once if the leader changes in the
// meantime.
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
	invoke := func(conn *grpc.ClientConn) error {
		return unavailableIfAborted(in, conn.Invoke(outgoing, method, &request, &response, grpc.ForceCodecV2(Codec()), grpc.Trailer(&trailer)), leaderChanged)
	}
	if err = invoke(conn); status.Code(err) == codes.Unavailable {
		if next := successor(ctx, conn); next != nil {
			// Keep the first error if the retry fails with PermissionDenied or finds no leader. Those
			// errors would imply that nothing was done, but the first attempt may have taken effect.
			if again := invoke(next); status.Code(again) != codes.PermissionDenied && !call.IsNoLeader(rpcerror.FromWire(again)) {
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
