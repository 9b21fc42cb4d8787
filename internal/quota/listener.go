package quota

import (
	"errors"
	"net"
)

// Listener wraps l with a limit on open connections, in total and per source address. Connections
// beyond a limit are closed.
func Listener(l net.Listener, total, each int) net.Listener {
	return ListenerExcept(l, total, each, func(net.Conn) bool { return false })
}

// ListenerExcept is like [Listener], but the exempt connections count only toward the total.
func ListenerExcept(l net.Listener, total, each int, exempt func(net.Conn) bool) net.Listener {
	return limitedListener{l, New(total, each), exempt}
}

type limitedListener struct {
	net.Listener
	open   *Quota
	exempt func(net.Conn) bool
}

// Accept implements net.Listener.
func (l limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		source := Source(conn)
		if l.exempt(conn) {
			source = conn.RemoteAddr().String() // with the port, each connection is a source of its own
		}
		if release, ok := l.open.Take(source); ok {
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
