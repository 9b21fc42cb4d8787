package quota

import (
	"errors"
	"net"
)

// Listener wraps l with a limit on open connections, in total and per source address. Connections
// beyond a limit are closed.
func Listener(l net.Listener, total, each int) net.Listener {
	return limitedListener{l, New(total, each)}
}

type limitedListener struct {
	net.Listener
	open *Quota
}

// Accept implements net.Listener.
func (l limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if release, ok := l.open.Take(Source(conn)); ok {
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

// CloseWrite closes the sending side, if the connection supports that.
func (c *countedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
