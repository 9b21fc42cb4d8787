// Package transport carries raft traffic between managers. The caller dials and accepts the
// connections, so the package is independent of TLS and ports.
package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Layer is a raft.StreamLayer.
type Layer struct {
	listener  net.Listener
	advertise address
	dial      func(ctx context.Context, id, addr string) (net.Conn, error)

	mu     sync.Mutex
	closed bool
	conns  map[*conn]struct{}
}

var _ raft.StreamLayer = (*Layer)(nil)

// New returns a layer that accepts connections from listener and opens outgoing connections with the dial function.
// Before dial returns, it must authenticate the peer as the manager with the given ID. The "advertise" argument is the
// HOST:PORT at which peers reach the listener. The layer closes the listener.
func New(listener net.Listener, advertise string, dial func(ctx context.Context, id, addr string) (net.Conn, error)) *Layer {
	return &Layer{listener: listener, advertise: address(advertise), dial: dial, conns: make(map[*conn]struct{})}
}

// Accept implements net.Listener.
func (l *Layer) Accept() (net.Conn, error) {
	c, err := l.listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.track(&inboundConn{Conn: c})
}

// Addr returns the advertised address.
func (l *Layer) Addr() net.Addr { return l.advertise }

// Named combines a member's ID and address, because raft passes only addresses to a StreamLayer.
func Named(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(string(id) + "@" + string(addr))
}

// Dial implements raft.StreamLayer for addresses returned by Named.
func (l *Layer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if l.isClosed() {
		return nil, net.ErrClosed
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	id, at, ok := strings.Cut(string(addr), "@")
	if !ok {
		return nil, fmt.Errorf("connect to manager at %s: its node id is unknown", addr)
	}
	c, err := l.dial(ctx, id, at)
	if err != nil {
		return nil, fmt.Errorf("connect to manager %s at %s: %w", id, at, err)
	}
	return l.track(c)
}

// Close closes the listener and every connection. Raft leaves its connections open when it stops. Those connections
// would leak on a demoted node, whose process keeps running.
func (l *Layer) Close() error {
	l.mu.Lock()
	l.closed = true
	conns := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	err := l.listener.Close()
	for _, c := range conns {
		_ = c.Close() // the connection may already be closed
	}
	return err
}

func (l *Layer) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

// track registers a connection for Close. If the layer was closed in the meantime, track closes the connection
// immediately.
func (l *Layer) track(nc net.Conn) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = nc.Close()
		return nil, net.ErrClosed
	}
	c := &conn{Conn: nc, layer: l}
	l.conns[c] = struct{}{}
	return c, nil
}

// conn is a connection that its layer closes.
type conn struct {
	net.Conn
	layer *Layer
}

// Read implements net.Conn. It returns io.EOF if this node closed the connection, so that raft does not log a warning.
// For example, the node closes idle connections after a root rotation.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, net.ErrClosed) {
		err = io.EOF
	}
	return n, err
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.conns, c)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}

// address is a HOST:PORT.
type address string

// Network implements net.Addr.
func (address) Network() string { return "tcp" }

// String implements net.Addr.
func (a address) String() string { return string(a) }
