package transport

import (
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// maxSilence is how long a sender may pause within a request.
const maxSilence = 5 * time.Second

// accepted is a connection on which requests arrive, each after the answer to the one before.
// It is closed when one breaks off. Raft would wait for the rest without a bound, and for
// that of a snapshot in its main loop: a leader that freezes just then would keep this member
// from voting for its successor.
type accepted struct {
	net.Conn
	unanswered atomic.Bool // a request has begun to arrive
}

// Read implements net.Conn.
func (c *accepted) Read(p []byte) (int, error) {
	if c.unanswered.Load() {
		_ = c.SetReadDeadline(time.Now().Add(maxSilence)) // a closed connection fails the read too
		defer func() { _ = c.SetReadDeadline(time.Time{}) }()
	}
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.unanswered.Store(true)
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		_ = c.Close()
	}
	return n, err
}

// Write implements net.Conn.
func (c *accepted) Write(p []byte) (int, error) {
	c.unanswered.Store(false)
	return c.Conn.Write(p)
}
