package client

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/proto/call"
)

// failover selects among the managers of a context. gRPC already skips unreachable managers.
// failover also skips a manager that responds but is partitioned from the leader.
type failover struct {
	hosts    []endpoint.Endpoint
	resolver *manual.Resolver
	noLeader *atomic.Pointer[time.Time] // when a host last reported that there is no leader
}

// withFailover returns the dial options for a connection to any of the tcp hosts, starting with
// hosts[first].
func withFailover(cfg Config, hosts []endpoint.Endpoint, first int) []grpc.DialOption {
	f := failover{hosts, manual.NewBuilderWithScheme(targetScheme), new(atomic.Pointer[time.Time])}
	f.resolver.InitialState(stateOf(hosts[first:], hosts[:first]))
	return []grpc.DialOption{
		grpc.WithResolvers(f.resolver),
		grpc.WithChainUnaryInterceptor(f.unary),
		grpc.WithChainStreamInterceptor(f.stream),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			to := endpoint.Endpoint{Scheme: endpoint.TCP, Addr: addr}
			conn, err := dialEndpoint(ctx, cfg, to)
			if err != nil {
				return nil, err
			}
			return hostConn{conn, to}, nil
		}),
	}
}

func stateOf(hosts ...[]endpoint.Endpoint) (s resolver.State) {
	for _, h := range slices.Concat(hosts...) {
		s.Addresses = append(s.Addresses, resolver.Address{Addr: h.Addr})
	}
	return s
}

// observe updates the address list after a call fails as unavailable. The parameter "from" is the address of the host
// that responded, or nil if no host was reached. A host that had no leader is left out of the list until a call to
// another host fails. Calls already in flight to the omitted host continue.
func (f failover) observe(method string, from net.Addr, err error) {
	if !errdefs.IsUnavailable(err) || len(f.hosts) == 1 {
		return
	}
	host, reached := from.(endpoint.Endpoint)
	if rule, _ := call.Lookup(method); !reached {
		f.resolver.UpdateState(stateOf(f.hosts))
	} else if rule.Leader {
		i := slices.Index(f.hosts, host)
		f.resolver.UpdateState(stateOf(f.hosts[i+1:], f.hosts[:i]))
	}
}

// explain returns the error to report for a call. The parameter "from" is as in observe. When a manager reports
// that there is no leader, the client tries the other hosts. If a cluster has no leader, those hosts are usually
// down. The errors from dialing them would hide the real cause, so explain returns the "no leader" error instead.
func (f failover) explain(method string, from net.Addr, err error) error {
	switch rule, _ := call.Lookup(method); {
	case !rule.Leader:
	case call.IsNoLeader(err):
		f.noLeader.Store(new(time.Now()))
	case from != nil:
		f.noLeader.Store(nil)
	case errdefs.IsUnavailable(err):
		if at := f.noLeader.Load(); at != nil && time.Since(*at) < retryLimit {
			// A call that reached no host has had no effect, so ErrNoLeader's guarantee of no effect still holds.
			return call.ErrNoLeader()
		}
	}
	return err
}

func (f failover) unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	var from peer.Peer
	err := invoke(ctx, method, req, reply, cc, append(slices.Clip(opts), grpc.Peer(&from))...)
	f.observe(method, from.Addr, err)
	return f.explain(method, from.Addr, err)
}

func (f failover) stream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	s, err := open(ctx, desc, cc, method, opts...)
	if err != nil {
		f.observe(method, nil, err)
		return nil, f.explain(method, nil, err)
	}
	return observedStream{s, f, method}, nil
}

type observedStream struct {
	grpc.ClientStream
	failover failover
	method   string
}

func (s observedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if from, ok := peer.FromContext(s.Context()); ok {
		s.failover.observe(s.method, from.Addr, err)
		return s.failover.explain(s.method, from.Addr, err)
	}
	return err
}

// hostConn reports the configured host as its remote address instead of the resolved IP.
type hostConn struct {
	net.Conn
	host endpoint.Endpoint
}

func (c hostConn) RemoteAddr() net.Addr { return c.host }
