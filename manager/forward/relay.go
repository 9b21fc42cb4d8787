package forward

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// connectTimeout is the timeout for connecting to a node. It is needed because a dead host does not even refuse the
	// connection.
	connectTimeout = 3 * time.Second
	// responseTimeout is the timeout for unary calls. Keepalives are not enough, because a hung node may still respond
	// to pings.
	responseTimeout = time.Minute
	// noMember is used as the node ID and cluster ID of a node that is not in a cluster, because
	// the identity of a forwarded caller must have both IDs.
	noMember = "none"
)

// Relay routes a call to its target node ([call.To]). The leader is not involved, so such a call
// survives elections and needs no quorum.
type Relay struct {
	// Self is the ID of this node. Inside connects to its in-process server.
	Self   string
	Inside *grpc.ClientConn
	// Select, if set, replaces Inside: it chooses the in-process server by the first request of a call.
	Select func(request proto.Message) (*grpc.ClientConn, error)
	// Find returns another node, or an error if this node cannot relay to it.
	Find func(nodeID string) (*clusterpb.Node, error)
	// Dial prepares a connection to a node's control port. The connection passes errors through
	// unchanged.
	Dial func(nodeID, addr string) (*grpc.ClientConn, error)
}

// Handler relays the calls of [call.Rule.Target] methods, and passes all other calls to the handler given as "rest".
// Use it with grpc.UnknownServiceHandler. Unavailable means that the node was not reached, or was lost during the call.
func (r Relay) Handler(rest grpc.StreamHandler) grpc.StreamHandler {
	return func(srv any, in grpc.ServerStream) error {
		ctx := in.Context()
		method, _ := grpc.Method(ctx)
		rule, _ := call.Lookup(method)
		if !rule.Target {
			return rest(srv, in)
		}
		if call.From(ctx).Kind == call.Person && !call.IsForwarded(ctx) {
			in = decodingStream{in, call.Describe(method)}
		}
		if !rule.Stream {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, responseTimeout)
			defer cancel()
		}
		switch target := call.Target(ctx); {
		case target == "" || target == r.Self:
			return r.serve(ctx, in, method)
		case call.IsForwarded(ctx):
			return fmt.Errorf("a call for node %q was relayed to node %s: %w", target, r.Self, errdefs.ErrFailedPrecondition)
		default:
			return r.relay(ctx, in, target, method)
		}
	}
}

// serve passes a call to an in-process server.
func (r Relay) serve(ctx context.Context, in grpc.ServerStream, method string) (err error) {
	conn := r.Inside
	if r.Select != nil {
		var request proto.Message
		if request, in, err = peek(in, call.Describe(method)); err != nil {
			return err
		}
		if conn, err = r.Select(request); err != nil {
			return err
		}
	}
	if p := call.From(ctx); p.Kind == call.Local && p.NodeID == "" {
		p.NodeID, p.ClusterID = noMember, noMember
		ctx = call.NewContext(ctx, p)
	}
	return proxy(ctx, in, conn, method, "its daemon stops")
}

// relay uses a separate connection for each call, so that a large copy does not delay the
// keystrokes of a shell.
func (r Relay) relay(ctx context.Context, in grpc.ServerStream, nodeID, method string) error {
	n, err := r.Find(nodeID)
	if err != nil {
		return err
	}
	name, addr := n.GetDescription().GetHostname(), n.GetDescription().GetControlAddr()
	conn, err := r.Dial(nodeID, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if !Connect(ctx, conn, connectTimeout) {
		return fmt.Errorf("node %s at %s: no response within %s: %w", name, addr, connectTimeout, errdefs.ErrUnavailable)
	}
	err = proxy(ctx, in, conn, method, "its daemon stops")
	if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
		return fmt.Errorf("node %s: %w", name, rpcerror.FromWire(err))
	}
	return err
}

// Connect waits until conn is established or has failed, and reports whether either happened within
// limit. The first call on conn returns the reason for a failure.
func Connect(ctx context.Context, conn *grpc.ClientConn, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn.Connect()
	for s := conn.GetState(); s == connectivity.Idle || s == connectivity.Connecting; s = conn.GetState() {
		if !conn.WaitForStateChange(ctx, s) {
			return false
		}
	}
	return true
}
