package listen

import (
	"context"
	"crypto/tls"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
)

// watchPeriod is how often open connections are checked. A node that fails a check keeps its connection for one more
// period, so that it can read its last messages, such as the response that permits it to leave the cluster.
const watchPeriod = time.Second

// openConns tracks the connections that were handed over and are not yet closed.
type openConns struct {
	mu    sync.Mutex
	conns map[*trackedConn]*openConn
}

// openConn is an open connection.
type openConn struct {
	state tls.ConnectionState
	// rejected is set if the connection failed the last check.
	rejected bool
}

func newOpenConns() *openConns { return &openConns{conns: make(map[*trackedConn]*openConn)} }

func (o *openConns) add(conn *trackedConn, state tls.ConnectionState) {
	if len(state.PeerCertificates) == 0 {
		return // do not track anonymous connections, because their server limits their age
	}
	o.mu.Lock()
	o.conns[conn] = &openConn{state: state}
	o.mu.Unlock()
	conn.then(func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.conns, conn)
	})
}

// Watch checks the open connections of nodes and users until ctx is done. It passes each connection's TLS state to the
// callback named verify, and closes the connection within two periods if the callback returns an error. Calls in
// progress therefore end when the peer loses the right to connect.
func (l *Listener) Watch(ctx context.Context, verify func(tls.ConnectionState) error) error {
	for wait.Sleep(ctx, wait.UntilTick(watchPeriod)) {
		for conn, err := range l.open.expelled(verify) {
			l.log.InfoContext(ctx, "connection ended", "addr", conn.RemoteAddr(), "err", err)
			_ = conn.Close()
		}
	}
	return nil
}

// expelled returns the connections that failed two consecutive checks, with their errors.
func (o *openConns) expelled(verify func(tls.ConnectionState) error) map[*trackedConn]error {
	o.mu.Lock()
	defer o.mu.Unlock()
	ended := make(map[*trackedConn]error)
	for conn, c := range o.conns {
		err := verify(c.state)
		if err != nil && c.rejected {
			ended[conn] = err
		}
		c.rejected = err != nil
	}
	return ended
}
