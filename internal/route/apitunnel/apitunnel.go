// Package apitunnel carries users' connections from the proxy's HTTPS port to the control port of the same manager.
// TLS stays end to end. The proxy's DESIGN.md describes the protocol.
package apitunnel

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
)

const (
	// Path waits for a client, on the proxy's control socket. The proxy then writes the client's address and a newline
	// in place of a response, and relays the client's connection.
	Path = "/api-connection"
	// Port is the proxy's HTTPS port.
	Port = "443"
	// ServerName is the TLS server name that selects the tunnel. It is the name in every manager's certificate.
	ServerName = "muster-manager"

	// retryDelay is the delay after the proxy was not running, or was too old to have Path.
	retryDelay = 500 * time.Millisecond
)

// Source is a manager's proxy, with the cluster setting that turns the tunnel on.
type Source interface {
	// Socket returns the path of the proxy's control socket.
	Socket() string
	// IsOn returns the setting.
	IsOn() bool
	// AwaitOn returns when the setting is on or ctx is done.
	AwaitOn(ctx context.Context)
}

// Listen returns a listener for the connections of port and those that the proxy relays. It takes ownership of port,
// and uses neither argument before the first Accept.
func Listen(port net.Listener, source Source) net.Listener {
	ctx, cancel := context.WithCancel(context.Background())
	l := &listener{Listener: port, source: source, accepted: make(chan result), closed: ctx.Done(), cancel: cancel}
	l.start = sync.OnceFunc(func() {
		go l.acceptDirect()
		go l.acceptRelayed(ctx)
	})
	return l
}

type listener struct {
	net.Listener
	source   Source
	accepted chan result
	closed   <-chan struct{}
	start    func()
	cancel   context.CancelFunc
}

type result struct {
	conn net.Conn
	err  error
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.start()
	select {
	case r := <-l.accepted:
		return r.conn, r.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.cancel()
	return l.Listener.Close()
}

// deliver passes a result to Accept, and reports whether the listener is still open.
func (l *listener) deliver(conn net.Conn, err error) bool {
	select {
	case l.accepted <- result{conn, err}:
		return true
	case <-l.closed:
		if err == nil {
			_ = conn.Close()
		}
		return false
	}
}

func (l *listener) acceptDirect() {
	for open := true; open; {
		open = l.deliver(l.Listener.Accept())
	}
}

func (l *listener) acceptRelayed(ctx context.Context) {
	for l.source.AwaitOn(ctx); ctx.Err() == nil; l.source.AwaitOn(ctx) {
		conn, err := next(ctx, l.source.Socket())
		switch {
		case err != nil:
			wait.Sleep(ctx, retryDelay)
		case l.source.IsOn():
			l.deliver(conn, nil)
		default:
			_ = conn.Close()
		}
	}
}

// next waits for the proxy's next client.
func next(ctx context.Context, socket string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_, _ = io.WriteString(conn, "GET "+Path+" HTTP/1.1\r\nHost: proxy\r\n\r\n") // after an error, the read fails too
	in := bufio.NewReader(conn)
	line, _ := in.ReadSlice('\n')
	client, err := netip.ParseAddrPort(strings.TrimSuffix(string(line), "\n"))
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("read the client's address: %w", err)
	}
	return &relayedConn{Conn: conn, in: in, client: net.TCPAddrFromAddrPort(client)}, nil
}

// relayedConn has the client's address, so that the control port's quotas and the audit log apply to that address.
type relayedConn struct {
	net.Conn
	in     io.Reader
	client net.Addr
}

// Read implements net.Conn.
func (c *relayedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

// RemoteAddr implements net.Conn.
func (c *relayedConn) RemoteAddr() net.Addr { return c.client }

// LocalAddr implements net.Conn.
func (*relayedConn) LocalAddr() net.Addr { return Addr{} }

// Addr is the local address of every connection that has arrived through the proxy. Unlike a connection's type, it is
// also visible through TLS and gRPC.
type Addr struct{}

// Network implements net.Addr.
func (Addr) Network() string { return "tcp" }

// String implements net.Addr.
func (Addr) String() string { return ":" + Port }

// IsRelayed reports whether the connection with this local address has arrived through the proxy.
func IsRelayed(local net.Addr) bool { return local == Addr{} }
