package bridge

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
)

const (
	proxyDialTimeout = 10 * time.Second
	acceptRetryDelay = 100 * time.Millisecond
)

// proxy relays connections to a container until l is closed. It receives only the connections that DNAT cannot serve:
// connections to ::1, and connections over IPv4 or IPv6 to a container without an address in that family.
func proxy(ctx context.Context, l net.Listener, target func() netip.AddrPort) {
	for {
		client, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // out of file descriptors
			wait.Sleep(ctx, acceptRetryDelay)
		default:
			go relay(ctx, client, target)
		}
	}
}

func relay(ctx context.Context, client net.Conn, target func() netip.AddrPort) {
	defer client.Close()
	addr := target()
	if !addr.IsValid() {
		// The container is starting or stopping. Do not dial, because an empty address would reach the host itself.
		return
	}
	dialer := net.Dialer{Timeout: proxyDialTimeout}
	server, err := dialer.DialTCP(ctx, "tcp", netip.AddrPort{}, addr)
	if err != nil {
		return
	}
	defer server.Close()
	var directions sync.WaitGroup
	directions.Go(func() { forward(server, client) })
	forward(client, server)
	directions.Wait()
}

// forward copies one direction of a connection, and passes on the EOF.
func forward(to, from net.Conn) {
	_, err := io.Copy(to, from)
	if tcp, ok := to.(*net.TCPConn); ok && err == nil {
		_ = tcp.CloseWrite() // the other direction detects a broken connection
		return
	}
	_ = to.Close()
}
