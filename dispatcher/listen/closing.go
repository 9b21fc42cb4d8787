package listen

import (
	"io"
	"net"
	"sync"
	"time"
)

// lingerTime and lingerBytes limit how long and how much the server reads after it rejects a peer's certificate.
const (
	lingerTime  = 250 * time.Millisecond
	lingerBytes = 64 << 10
)

// trackedConn is a connection that runs callbacks when it is closed.
type trackedConn struct {
	net.Conn
	// rejected is set if the handshake failed after the peer presented a certificate.
	rejected bool

	mu     sync.Mutex
	onOver []func()
}

// then registers f to be called when the connection is closed.
func (c *trackedConn) then(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.onOver = append(c.onOver, f)
}

// linger discards incoming data until the peer disconnects or lingerTime passes. In TLS 1.3, a client writes before it
// receives the rejection of its certificate. If the connection were closed right away, that write would trigger a TCP
// reset, and the client would report a broken pipe instead of the rejection.
func (c *trackedConn) linger() {
	if c.SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		_, _ = io.CopyN(io.Discard, c.Conn, lingerBytes) // the result is irrelevant
	}
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.mu.Lock()
	over := c.onOver
	c.onOver = nil
	c.mu.Unlock()
	for _, f := range over {
		f()
	}
	return c.Conn.Close()
}
