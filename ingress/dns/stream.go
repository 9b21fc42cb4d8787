package dns

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// streamIdleTimeout is the timeout for an idle connection. It is also the timeout for the client
	// to read a response.
	streamIdleTimeout = 10 * time.Second
	// drainTimeout is the timeout for a query that is in flight when the resolver stops.
	drainTimeout = 300 * time.Millisecond
)

// streams serves DNS over TCP.
type streams struct {
	resolver *resolver
	closing  atomic.Bool
	open     atomic.Int64
	serving  sync.WaitGroup
}

// serve serves a connection on its own goroutine, until the connection or its listener is closed.
// If there are too many connections, it closes the new one.
func (s *streams) serve(d *listener, conn net.Conn) {
	if n := s.open.Add(1); n > maxAllConns || d.connCount() > maxConns {
		s.open.Add(-1)
		d.closeConn(conn)
		return
	}
	s.serving.Go(func() {
		defer s.open.Add(-1)
		defer d.closeConn(conn)
		for s.serveQuery(d.client, conn) && !s.closing.Load() {
		}
	})
}

// serveQuery answers one query, and reports whether there may be more.
func (s *streams) serveQuery(client string, conn net.Conn) bool {
	packet, err := readFrame16(conn, s.idleTimeout())
	if err != nil {
		return false
	}
	replyCh := make(chan []byte, 1)
	s.resolver.handleQuery(client, packet, true, func(raw []byte) { replyCh <- raw })
	raw := <-replyCh
	if raw == nil {
		return false
	}
	_ = conn.SetWriteDeadline(time.Now().Add(s.idleTimeout()))
	_, err = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(raw))), raw...))
	return err == nil
}

func (s *streams) idleTimeout() time.Duration {
	if s.closing.Load() {
		return drainTimeout
	}
	return streamIdleTimeout
}

// readFrame16 reads a message with a 16-bit length prefix.
func readFrame16(conn net.Conn, timeout time.Duration) ([]byte, error) {
	_ = conn.SetReadDeadline(time.Now().Add(timeout))
	var size [2]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, err
	}
	packet := make([]byte, binary.BigEndian.Uint16(size[:]))
	_, err := io.ReadFull(conn, packet)
	return packet, err
}
