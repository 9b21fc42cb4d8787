package connect

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/resolver"
)

// A connection presents the certificate that it was established with, and peers reject that certificate once the
// certificate expires or its root is replaced. After a renewal, new calls therefore use a new connection, while
// in-flight calls finish on the old one.

// redialer is a gRPC resolver for one address. After each renewal it publishes the address with a
// different attribute, which makes gRPC drain the connection and redial.
type redialer struct {
	addr    string
	renewed func() <-chan struct{}
}

// Scheme implements resolver.Builder.
func (redialer) Scheme() string { return "passthrough" }

// Build implements resolver.Builder.
func (r redialer) Build(_ resolver.Target, cc resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	announce := func() <-chan struct{} {
		renewed := r.renewed()
		addr := resolver.Address{Addr: r.addr, Attributes: attributes.New("until", renewed)}
		_ = cc.UpdateState(resolver.State{Addresses: []resolver.Address{addr}}) // fails only without addresses
		return renewed
	}
	renewed, closed := announce(), make(redialResolver)
	go func() {
		for {
			select {
			case <-closed:
				return
			case <-renewed:
				renewed = announce()
			}
		}
	}()
	return closed, nil
}

// redialResolver is the resolver that a redialer builds. It runs until it is closed.
type redialResolver chan struct{}

// ResolveNow implements resolver.Resolver. The address never changes.
func (redialResolver) ResolveNow(resolver.ResolveNowOptions) {}

// Close implements resolver.Resolver.
func (r redialResolver) Close() { close(r) }

// raftConn is an outgoing raft stream that redials after a certificate renewal. It does so in
// SetDeadline, when no request is in flight: raft sends one request at a time and sets a deadline
// before each. Only Close is called by another goroutine.
type raftConn struct {
	net.Conn
	dial    func(context.Context) (net.Conn, <-chan struct{}, error)
	renewed <-chan struct{}

	mu     sync.Mutex // guards closed, and the replacement of Conn
	closed bool
}

// SetDeadline implements net.Conn. If dialing fails the old connection stays in use.
func (c *raftConn) SetDeadline(t time.Time) error {
	select {
	case <-c.renewed:
		ctx, cancel := context.WithTimeout(context.Background(), connectTimeout)
		defer cancel()
		if conn, renewed, err := c.dial(ctx); err == nil {
			c.mu.Lock()
			if !c.closed {
				c.Conn, conn, c.renewed = conn, c.Conn, renewed
			}
			c.mu.Unlock()
			_ = conn.Close()
		}
	default:
	}
	return c.Conn.SetDeadline(t)
}

// Close implements net.Conn.
func (c *raftConn) Close() error {
	c.mu.Lock()
	c.closed = true // prevents Conn from being replaced
	c.mu.Unlock()
	return c.Conn.Close()
}
