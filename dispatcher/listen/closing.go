package listen

import (
	"io"
	"net"
	"sync"
	"time"
)

// lingerTime and lingerBytes bound what a peer with a refused certificate can cost.
const (
	lingerTime  = 250 * time.Millisecond
	lingerBytes = 64 << 10
)

// closing is a connection that tells when it is closed.
type closing struct {
	net.Conn
	// refused says that the handshake failed after the peer had shown a certificate.
	refused bool

	mu     sync.Mutex
	onOver []func()
}

// then has f called when the connection is closed.
func (c *closing) then(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.onOver = append(c.onOver, f)
}

// linger discards what the peer still sends, until it hangs up or lingerTime is over. In
// TLS 1.3 a client writes before it learns that its certificate was refused. A close would
// answer that with a reset, and the client would report a broken pipe instead of the refusal.
func (c *closing) linger() {
	if c.SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		_, _ = io.CopyN(io.Discard, c.Conn, lingerBytes) // however it ends
	}
}

// Close implements net.Conn.
func (c *closing) Close() error {
	c.mu.Lock()
	over := c.onOver
	c.onOver = nil
	c.mu.Unlock()
	for _, f := range over {
		f()
	}
	return c.Conn.Close()
}
