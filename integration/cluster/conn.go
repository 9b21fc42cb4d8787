package cluster

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// window is how many writes are under way before a writer waits.
const window = 1024

// end is one end of a connection. It is made of channels only, which is what a
// fake clock waits for.
type end struct {
	network       *network
	owner         *host // the life whose end it is
	local, remote peer

	in, out chan *packet
	rest    packet // of what was received; used by the reader only
	reading deadline
	writing deadline

	// closed is closed with this end. gone is closed once the other end is told;
	// over is its gone.
	closed     chan struct{}
	close      func()
	gone, over chan struct{}
	left       bool // closed while cut off; guarded by network.mu

	// broken is closed when a writer is told of a reset. As with TCP, no reader waits after
	// that: gRPC retries without a pause until its reader fails too, which would stop the fake clock.
	broken chan struct{}
	reset  func() error
}

var _ net.Conn = (*end)(nil)

// peer is a machine, and the address it has in a connection.
type peer struct {
	name string
	addr netAddr
}

// packet is what one call of Write sent. Writers do not wait for it to arrive:
// they may hold a lock, and the fake clock stands still while somebody waits
// for a lock.
type packet struct {
	data []byte
	at   time.Time // of its arrival
	last bool      // no data, and none follows
}

// pair returns a new connection of a host to a port.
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

// Read implements net.Conn. What was sent before the other end was closed
// still arrives.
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

// awaitArrival waits until the rest is due and no cut holds it up.
func (e *end) awaitArrival() error {
	for {
		var due <-chan time.Time
		apart, moved := e.network.apart(e.remote.name, e.local.name)
		if wait := time.Until(e.rest.at); wait > 0 {
			due = time.After(wait)
		} else if !apart {
			return nil
		}
		select {
		case <-due:
		case <-moved:
		case <-e.broken:
			return nil // a reset comes after all that was sent before it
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

// Write implements net.Conn. Like a kernel's, it takes bytes that get nowhere
// until its window is full.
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

// Close implements net.Conn. Who is cut off does not learn of it yet.
func (e *end) Close() error {
	e.close()
	e.network.mu.Lock()
	defer e.network.mu.Unlock()
	switch {
	case !e.network.conns[e]: // closed before
	case e.network.apartLocked(e.local.name, e.remote.name):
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

// deadline is a time until which something may wait, as in net.Pipe.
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

// renewLocked makes the channel if there is none.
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
