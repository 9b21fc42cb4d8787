package forward

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// TestReasonsAreForwarded sends calls from a worker through a follower to the leader.
func TestReasonsAreForwarded(t *testing.T) {
	node := func(handler grpc.StreamHandler, dial ...grpc.DialOption) *grpc.ClientConn {
		gate := mtls.Gate{Peer: func(context.Context) (call.Principal, error) { return root, nil }}
		return serveWith(t, func(*grpc.Server) {}, dial, slices.Concat(rpcerror.ServerOptions(), gate.ServerOptions(),
			[]grpc.ServerOption{grpc.ForceServerCodecV2(Codec()), grpc.UnknownServiceHandler(handler)}))
	}
	for want, sent := range map[call.Reason]error{
		call.ReasonNoLeader: call.ErrNoLeader(),
		call.ReasonLocked:   call.ErrLocked(),
		"":                  errdefs.ErrUnavailable.WithMessage(call.ErrNoLeader().Error()),
	} {
		last := node(func(any, grpc.ServerStream) error { return sent })
		follower := node(Handler(to(last), noSuccessor), rpcerror.DialOptions()...)
		uplink := &Uplink{Reach: to(follower)}
		worker := node(uplink.Handler(func(any, grpc.ServerStream) error { return errors.New("not forwarded") }), rpcerror.DialOptions()...)

		stream, err := controlpb.NewServiceServiceClient(follower).FollowService(t.Context(), &controlpb.FollowServiceRequest{Service: "web"})
		if err == nil {
			_, err = stream.Recv()
		}
		// This call comes last, because the uplink may close the connection to the follower after an error.
		_, unary := controlpb.NewServiceServiceClient(worker).GetService(t.Context(), &controlpb.GetServiceRequest{Service: "web"})
		for _, got := range []error{unary, err} {
			if got == nil || got.Error() != sent.Error() || call.ReasonOf(got) != want {
				t.Errorf("got %v with reason %q, want %v with %q", got, call.ReasonOf(got), sent, want)
			}
		}
	}
}
