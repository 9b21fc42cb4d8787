package dns

import (
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// burst is the number of packets that are served for one client before the others get a turn.
const burst = 16

// loop serves all listeners on one thread. A goroutine and a buffer for each of thousands of
// sockets would use more memory than everything else.
type loop struct {
	resolver *resolver
	epoll    int
	event    int // wakes the loop to stop it
	buf      []byte

	mu        sync.RWMutex
	listeners map[int32]*listener // keyed by the file descriptor of each socket

	streams streams
}

func newLoop(r *resolver) (*loop, error) {
	l := &loop{resolver: r, epoll: -1, event: -1, buf: make([]byte, 64<<10), listeners: make(map[int32]*listener)}
	l.streams.resolver = r
	var err error
	if l.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, fmt.Errorf("create epoll: %w", err)
	}
	if l.event, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK); err != nil {
		return nil, errors.Join(fmt.Errorf("create eventfd: %w", err), l.close())
	}
	if err := l.watch(l.event); err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

func (l *loop) watch(fd int) error {
	err := unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(fd)})
	if err != nil {
		return fmt.Errorf("watch socket: %w", err)
	}
	return nil
}

// add starts serving a listener, until remove is called. epoll automatically stops watching a closed socket.
func (l *loop) add(d *listener) error {
	l.mu.Lock()
	l.listeners[int32(d.udp)], l.listeners[int32(d.tcp)] = d, d
	l.mu.Unlock()
	return errors.Join(l.watch(d.udp), l.watch(d.tcp))
}

func (l *loop) remove(d *listener) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, fd := range []int{d.udp, d.tcp} {
		if l.listeners[int32(fd)] == d {
			delete(l.listeners, int32(fd))
		}
	}
}

// run serves queries until stop is called.
func (l *loop) run() error {
	events := make([]unix.EpollEvent, 128)
	for {
		n, err := unix.EpollWait(l.epoll, events, -1)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return fmt.Errorf("wait for queries: %w", err)
		}
		for _, e := range events[:n] {
			if e.Fd == int32(l.event) {
				return nil
			}
			l.mu.RLock()
			d := l.listeners[e.Fd]
			l.mu.RUnlock()
			switch {
			case d == nil:
			case e.Fd == int32(d.tcp):
				l.accept(d)
			default:
				l.servePackets(d, burst)
			}
		}
	}
}

// servePackets serves up to n packets at a listener, and reports whether it read all n.
func (l *loop) servePackets(d *listener, n int) bool {
	for range n {
		packet, from := d.receive(l.buf)
		if from == nil {
			return false
		}
		l.resolver.handleQuery(d.client, packet, false, func(raw []byte) { d.send(raw, from) })
	}
	return true
}

// accept accepts a connection. A connection over the limit is closed immediately.
func (l *loop) accept(d *listener) bool {
	conn := d.accept()
	if conn == nil {
		return false
	}
	l.streams.serve(d, conn)
	return true
}

// drain serves the pending queries at a listener after the loop has stopped.
func (l *loop) drain(d *listener) {
	for l.accept(d) {
	}
	for l.servePackets(d, burst) {
	}
}

// stop makes run return.
func (l *loop) stop() {
	_, _ = unix.Write(l.event, []byte{1, 0, 0, 0, 0, 0, 0, 0})
}

func (l *loop) close() error {
	var errs []error
	for _, fd := range []int{l.epoll, l.event} {
		if fd >= 0 {
			errs = append(errs, unix.Close(fd))
		}
	}
	return errors.Join(errs...)
}
