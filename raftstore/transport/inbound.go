package transport

import (
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// maxSilence is how long a sender may pause within a request.
const maxSilence = 5 * time.Second

// inboundConn is an inbound connection, on which each request follows the response to the previous one. The connection
// is closed if a request stalls partway. Raft would otherwise wait indefinitely for the rest of the request. For a
// snapshot, that wait blocks raft's main loop, which also handles votes. If a leader froze while sending a snapshot,
// this member could therefore not vote for a successor.
type inboundConn struct {
	net.Conn
	inRequest atomic.Bool // a request has started to arrive
}

// Read implements net.Conn.
func (c *inboundConn) Read(p []byte) (int, error) {
	if c.inRequest.Load() {
		_ = c.SetReadDeadline(time.Now().Add(maxSilence)) // a closed connection fails the read too
		defer func() { _ = c.SetReadDeadline(time.Time{}) }()
	}
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.inRequest.Store(true)
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		_ = c.Close()
	}
	return n, err
}

// Write implements net.Conn.
func (c *inboundConn) Write(p []byte) (int, error) {
	c.inRequest.Store(false)
	return c.Conn.Write(p)
}
