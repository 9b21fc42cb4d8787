package gossip

import (
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/muster/muster/internal/quota"
)

const (
	// maxStreams and maxStreamsPerAddr limit concurrent inbound connections, in total and per source
	// address. A connection ends after one message or ten seconds.
	maxStreams, maxStreamsPerAddr = 64, 8

	// maxMessage is the base read limit of a connection, in bytes. The limit grows by maxMessagePerNode for each
	// cluster node. A message must be read completely before it can be decrypted, and memberlist accepts 20 MiB from
	// any sender.
	maxMessage, maxMessagePerNode = 128 << 10, 512
)

// limitedTransport is a transport that limits the memory that unauthenticated clients can consume.
// It limits the number of connections and the bytes read from each.
type limitedTransport struct {
	memberlist.Transport

	// nodes returns the cluster size as seen by this node.
	nodes   func() int
	open    *quota.Quota
	streams chan net.Conn

	over chan struct{} // closed when memberlist stops accepting connections
	done chan struct{} // closed when no more connections can arrive
	pump sync.WaitGroup
	shut func() error
}

func limitTransport(inner memberlist.Transport, nodes func() int) *limitedTransport {
	b := &limitedTransport{
		Transport: inner, nodes: nodes, open: quota.New(maxStreams, maxStreamsPerAddr), streams: make(chan net.Conn),
		over: make(chan struct{}), done: make(chan struct{}),
	}
	b.shut = sync.OnceValue(b.shutdown)
	b.pump.Go(b.accept)
	return b
}

// StreamCh implements memberlist.Transport.
func (b *limitedTransport) StreamCh() <-chan net.Conn { return b.streams }

// DialTimeout implements memberlist.Transport. Outbound connections are limited too, because the
// peer is not yet authenticated.
func (b *limitedTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := b.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err //nolint:wrapcheck // memberlist inspects the error type
	}
	return b.limit(conn, func() {}), nil
}

// Shutdown implements memberlist.Transport. It is idempotent.
func (b *limitedTransport) Shutdown() error { return b.shut() }

// shutdown shuts down the inner transport and drains its channels meanwhile. Otherwise the inner transport
// would block on pending deliveries.
func (b *limitedTransport) shutdown() error {
	close(b.over)
	var packets sync.WaitGroup
	packets.Go(func() {
		for {
			select {
			case <-b.PacketCh():
			case <-b.done:
				return
			}
		}
	})
	err := b.Transport.Shutdown()
	close(b.done)
	packets.Wait()
	b.pump.Wait()
	return err //nolint:wrapcheck // the caller adds the context
}

func (b *limitedTransport) accept() {
	for {
		select {
		case conn := <-b.Transport.StreamCh():
			b.deliver(conn)
		case <-b.done:
			return
		}
	}
}

// deliver passes a connection to memberlist, or closes it if the limit is reached.
func (b *limitedTransport) deliver(conn net.Conn) {
	release, ok := b.open.Take(quota.Source(conn))
	if !ok {
		_ = conn.Close()
		return
	}
	limited := b.limit(conn, release)
	select {
	case b.streams <- limited:
	case <-b.over:
		_ = limited.Close()
	}
}

func (b *limitedTransport) limit(conn net.Conn, release func()) *limitedConn {
	return &limitedConn{Conn: conn, most: maxMessage + maxMessagePerNode*b.nodes(), release: release}
}

// limitedConn is a connection with a limit on the total bytes read.
type limitedConn struct {
	net.Conn

	most, read int
	release    func() // called on Close
}

// Read implements net.Conn.
func (l *limitedConn) Read(p []byte) (int, error) {
	left := l.most - l.read
	if left <= 0 {
		return 0, fmt.Errorf("a message of more than %d bytes", l.most)
	}
	n, err := l.Conn.Read(p[:min(len(p), left)])
	l.read += n
	return n, err //nolint:wrapcheck // io.EOF must not be wrapped
}

// Close implements net.Conn.
func (l *limitedConn) Close() error {
	l.release()
	return l.Conn.Close() //nolint:wrapcheck // no context to add
}
