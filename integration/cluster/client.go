package cluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/role"
)

const (
	// clientRetryTimeout limits how long a client keeps retrying.
	clientRetryTimeout = 60 * time.Second
	// clientRetryDelay is the delay between retries.
	clientRetryDelay = 100 * time.Millisecond
	// attemptTimeout limits one attempt.
	attemptTimeout = 15 * time.Second
	// changeTimeout limits bootstrap, join and leave, which wait for other nodes.
	changeTimeout = 5 * time.Minute
)

// On returns a connection to one node's local socket, without retries.
func (c *Cluster) On(n *Node) grpc.ClientConnInterface {
	return nodeConn{c, n, attemptTimeout}
}

// Control returns a connection that behaves like the CLI's. It uses any reachable manager, retries
// while none can respond, and gives each write a request ID so that it is applied only once.
func (c *Cluster) Control() grpc.ClientConnInterface {
	return retryingConn{c}
}

// nodeConn is a connection to one node.
type nodeConn struct {
	cluster *Cluster
	node    *Node
	limit   time.Duration // timeout of one call
}

func (u nodeConn) dial() (*grpc.ClientConn, error) {
	n := u.node
	outside := u.cluster.network.host(n.Name, n.addr) // the client's own network attachment outlives the daemon
	return grpc.NewClient("passthrough:"+socketOf(n.Name), append(rpcerror.DialOptions(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return outside.dial(ctx, n.Name, addr) }),
	)...)
}

// Invoke implements grpc.ClientConnInterface.
func (u nodeConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	conn, err := u.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, u.limit)
	defer cancel()
	return conn.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements grpc.ClientConnInterface. The connection ends with ctx.
func (u nodeConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, err := u.dial()
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return conn.NewStream(ctx, desc, method, opts...)
}

// retryingConn is a connection that retries.
type retryingConn struct{ cluster *Cluster }

// Invoke implements grpc.ClientConnInterface.
func (p retryingConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	md, _ := metadata.FromOutgoingContext(ctx)
	if len(md.Get(call.RequestIDKey)) == 0 {
		ctx = call.WithRequestID(ctx, id.New())
	}
	start := time.Now()
	for {
		err := p.once(ctx, method, args, reply, opts...)
		if !errdefs.IsUnavailable(err) && !errdefs.IsDeadlineExceeded(err) && !call.IsOnWorker(err) || time.Since(start) > clientRetryTimeout {
			return err
		}
		if !wait.Sleep(ctx, clientRetryDelay) {
			return ctx.Err()
		}
		if m, ok := reply.(proto.Message); ok {
			proto.Reset(m)
		}
	}
}

func (p retryingConn) once(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	n, err := p.pick()
	if err != nil {
		return err
	}
	return nodeConn{p.cluster, n, attemptTimeout}.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (p retryingConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	n, err := p.pick()
	if err != nil {
		return nil, err
	}
	return nodeConn{p.cluster, n, attemptTimeout}.NewStream(ctx, desc, method, opts...)
}

// pick returns any manager that is up.
func (p retryingConn) pick() (*Node, error) {
	c := p.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	var up []*Node
	for _, name := range slices.Sorted(maps.Keys(c.Nodes)) {
		if n := c.Nodes[name]; n.run != nil && n.run.node.Role() == role.Manager {
			up = append(up, n)
		}
	}
	if len(up) == 0 {
		return nil, fmt.Errorf("no manager is up: %w", errdefs.ErrUnavailable)
	}
	return up[c.rand.IntN(len(up))], nil
}
