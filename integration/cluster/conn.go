package cluster

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// window is the number of writes that can be in flight before a writer blocks.
const window = 1024

// end is one end of a connection. It uses only channels, because the fake clock advances while
// goroutines block on them.
type end struct {
	network       *network
	owner         *host // the daemon run that owns this end
	local, remote peer

	in, out chan *packet
	rest    packet // unread part of the last packet; used only by the reader
	reading deadline
	writing deadline

	// The "closed" channel is closed as soon as this end is closed. The "gone" channel is closed when the other end is
	// notified of the close. A partition delays that notification. The "over" channel is the other end's "gone"
	// channel.
	closed     chan struct{}
	close      func()
	gone, over chan struct{}
	left       bool // closed while partitioned; guarded by network.mu

	// broken is closed when a writer gets a reset. As with TCP, no read blocks after that. After a failed write, gRPC
	// retries without a delay until a read fails too. If reads blocked, that busy loop would stop the fake clock.
	broken chan struct{}
	reset  func() error
}

var _ net.Conn = (*end)(nil)

// peer is a node and its address in a connection.
type peer struct {
	name string
	addr netAddr
}

// packet is the data of one Write call. Writers do not wait for delivery: they may hold a lock, and
// the fake clock stops while any goroutine waits for a lock.
type packet struct {
	data []byte
	at   time.Time // arrival time
	last bool      // EOF marker, without data
}

// pair returns a new connection from a host to a listener.
func (n *network) pair(from *host, to *listener) (client, server *end, err error) {
	up, down := make(chan *packet, window), make(chan *packet, window)
	a, b := peer{from.name, netAddr(from.addr.String() + ":50000")}, peer{to.host.name, to.addr}
	client, server = newEnd(from, a, b, down, up), newEnd(to.host, b, a, up, down)
	client.over, server.over = server.gone, client.gone
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range []*host{from, to.host} {
		select {
		case <-h.dead:
			return nil, nil, errReset
		default:
		}
	}
	n.conns[client], n.conns[server] = true, true
	return client, server, nil
}

func newEnd(owner *host, local, remote peer, in, out chan *packet) *end {
	closed, broken := make(chan struct{}), make(chan struct{})
	return &end{
		network: owner.network, owner: owner, local: local, remote: remote, in: in, out: out,
		closed: closed, close: sync.OnceFunc(func() { close(closed) }), gone: make(chan struct{}),
		broken: broken, reset: sync.OnceValue(func() error {
			close(broken)
			return errReset
		}),
	}
}

// Read implements net.Conn. Data sent before the other end was closed is still delivered.
func (e *end) Read(b []byte) (int, error) {
	if len(e.rest.data) == 0 && !e.rest.last {
		p, err := e.next()
		if err != nil {
			return 0, err
		}
		e.rest = *p
	}
	if e.rest.last {
		return 0, io.EOF
	}
	if err := e.awaitArrival(); err != nil {
		return 0, err
	}
	n := copy(b, e.rest.data)
	e.rest.data = e.rest.data[n:]
	return n, nil
}

// awaitArrival waits until e.rest is due and no partition blocks it.
func (e *end) awaitArrival() error {
	for {
		var due <-chan time.Time
		partitioned, moved := e.network.partitioned(e.remote.name, e.local.name)
		if wait := time.Until(e.rest.at); wait > 0 {
			due = time.After(wait)
		} else if !partitioned {
			return nil
		}
		select {
		case <-due:
		case <-moved:
		case <-e.broken:
			return nil // a reset arrives after all earlier data
		case <-e.closed:
			return net.ErrClosed
		case <-e.reading.expired():
			return os.ErrDeadlineExceeded
		}
	}
}

func (e *end) next() (p *packet, err error) {
	select {
	case p = <-e.in:
		return p, nil
	default:
	}
	select {
	case p = <-e.in:
		return p, nil
	case <-e.closed:
		return p, net.ErrClosed
	case <-e.reading.expired():
		return p, os.ErrDeadlineExceeded
	case <-e.over:
		select {
		case p = <-e.in:
			return p, nil
		default:
			return p, io.EOF
		}
	}
}

// Write implements net.Conn. Like a kernel socket, it accepts undeliverable bytes until its window
// is full.
func (e *end) Write(b []byte) (int, error) {
	select {
	case <-e.closed:
		return 0, net.ErrClosed
	case <-e.over:
		return 0, e.reset()
	default:
	}
	select {
	case e.out <- &packet{data: append([]byte(nil), b...), at: time.Now().Add(e.network.transit(e.local.name, e.remote.name))}:
		return len(b), nil
	case <-e.closed:
		return 0, net.ErrClosed
	case <-e.over:
		return 0, e.reset()
	case <-e.writing.expired():
		return 0, os.ErrDeadlineExceeded
	}
}

// Close implements net.Conn. A partitioned peer is not notified until the partition heals.
func (e *end) Close() error {
	e.close()
	e.network.mu.Lock()
	defer e.network.mu.Unlock()
	switch {
	case !e.network.conns[e]: // already closed
	case e.network.partitionedLocked(e.local.name, e.remote.name):
		e.left = true
	default:
		delete(e.network.conns, e)
		close(e.gone)
	}
	return nil
}

// LocalAddr implements net.Conn.
func (e *end) LocalAddr() net.Addr { return e.local.addr }

// RemoteAddr implements net.Conn.
func (e *end) RemoteAddr() net.Addr { return e.remote.addr }

// SetDeadline implements net.Conn.
func (e *end) SetDeadline(t time.Time) error {
	e.reading.set(t)
	e.writing.set(t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (e *end) SetReadDeadline(t time.Time) error {
	e.reading.set(t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (e *end) SetWriteDeadline(t time.Time) error {
	e.writing.set(t)
	return nil
}

// deadline is an I/O deadline, as in net.Pipe.
type deadline struct {
	mu    sync.Mutex
	timer *time.Timer
	over  chan struct{} // closed at the deadline
}

func (d *deadline) expired() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.renewLocked()
	return d.over
}

// renewLocked creates the channel if there is none.
func (d *deadline) renewLocked() {
	if d.over == nil {
		d.over = make(chan struct{})
	}
}

func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.renewLocked()
	if d.timer != nil && !d.timer.Stop() {
		<-d.over
	}
	d.timer = nil
	past := false
	select {
	case <-d.over:
		past = true
	default:
	}
	left := time.Until(t)
	switch {
	case !t.IsZero() && left <= 0:
		if !past {
			close(d.over)
		}
		return
	case past:
		d.over = make(chan struct{})
	}
	if !t.IsZero() {
		over := d.over
		d.timer = time.AfterFunc(left, func() { close(over) })
	}
}
