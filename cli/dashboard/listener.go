package dashboard

import (
	"net"

	"github.com/muster/muster/internal/quota"
)

// So many connections may be open in all, and from one address.
const maxConnections, maxConnectionsEach = 1024, 64

// limitedListener closes connections beyond a quota, so that no stranger takes them all.
type limitedListener struct {
	net.Listener
	open *quota.Quota
}

// Accept implements net.Listener.
func (l limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if release, ok := l.open.Take(quota.Source(conn)); ok {
			return &countedConn{conn, release}, nil
		}
		_ = conn.Close()
	}
}

type countedConn struct {
	net.Conn
	release func()
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
