package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/internal/repeat"
	"github.com/muster/muster/internal/route/apitunnel"
	"github.com/muster/muster/internal/wait"
)

// ALPN protocols of the control port.
const (
	ProtocolGRPC = "h2"
	ProtocolRaft = "muster-raft/1"
)

const (
	// handshakeTimeout limits the combined time for the handshake and for the protocol's server to accept the
	// connection.
	handshakeTimeout = 5 * time.Second

	// maxAnonymous and maxAnonymousPerAddr limit concurrent connections from peers without a
	// certificate, in total and per address.
	maxAnonymous, maxAnonymousPerAddr = 128, 16

	// acceptBurst is the number of connections after which the listener yields to other goroutines. If the CPUs are busy,
	// connections then wait in the kernel's backlog, and their handshakes do not delay raft's heartbeats.
	acceptBurst = 8
	// acceptRetry is the delay after the system ran out of file descriptors.
	acceptRetry = 50 * time.Millisecond
)

// Listener splits one listener by protocol. Call [Listener.For] once per protocol, and then
// [Listener.Run].
type Listener struct {
	// IsNode reports whether an IP address belongs to a cluster node. A flood from other addresses
	// does not use up the nodes' quota. Set it before Run; nil matches no address.
	IsNode func(ip string) bool

	inner  net.Listener
	config *tls.Config
	log    *slog.Logger
	byALPN map[string]*protocolListener
	// unauthenticated receives the gRPC connections of peers without a certificate. If it is nil, they go
	// to byALPN.
	unauthenticated *protocolListener
	users           *users // nil if users are not served

	// The HTTPS port has its own quotas. It is open to the internet, and its clients must not keep nodes from joining.
	direct, relayed admission
	open            *openConns
	// rejectionLog rate-limits the logging of rejections per address, because any client can cause rejections.
	rejectionLog repeat.Filter
}

// New returns a listener that serves connections from inner with the given TLS settings, which come
// from mtls.Server. It takes ownership of inner.
func New(inner net.Listener, config *tls.Config, log *slog.Logger) *Listener {
	return &Listener{
		inner: inner, config: config, log: log, byALPN: make(map[string]*protocolListener),
		direct: newAdmission(), relayed: newAdmission(), open: newOpenConns(),
	}
}

// admissionOf returns the quotas of the port at which a connection has arrived.
func (l *Listener) admissionOf(conn net.Conn) admission {
	if apitunnel.IsRelayed(conn.LocalAddr()) {
		return l.relayed
	}
	return l.direct
}

// For returns the listener for one protocol. Its connections are of type *tls.Conn and have completed
// the handshake. Call it before Run, once for each protocol.
func (l *Listener) For(protocol string) net.Listener {
	if _, ok := l.byALPN[protocol]; ok {
		panic(fmt.Sprintf("listen: protocol %q is registered twice", protocol))
	}
	l.byALPN[protocol] = l.part()
	return l.byALPN[protocol]
}

// ForStrangers returns the listener for gRPC connections from peers without a certificate. Any client can open such
// connections, so only a few are allowed at a time. These peers need only small requests, so the server on this
// listener should set low limits. Call ForStrangers once, before Run.
func (l *Listener) ForStrangers() net.Listener {
	l.unauthenticated = l.part()
	return l.unauthenticated
}

func (l *Listener) part() *protocolListener {
	return &protocolListener{addr: l.inner.Addr(), conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Run accepts connections until ctx is done or the port fails, then closes the port and the protocols' listeners. It
// does not close connections that it has already handed to a protocol's server.
func (l *Listener) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var handshakes sync.WaitGroup
	stop := context.AfterFunc(ctx, func() { _ = l.inner.Close() })
	defer func() {
		cancel()
		stop()
		_ = l.inner.Close()
		for _, p := range l.byALPN {
			_ = p.Close()
		}
		if l.unauthenticated != nil {
			_ = l.unauthenticated.Close()
		}
		if l.users != nil {
			_ = l.users.Close()
		}
		handshakes.Wait()
	}()

	for accepted := 1; ; accepted++ {
		if accepted%acceptBurst == 0 {
			runtime.Gosched()
		}
		conn, err := l.inner.Accept()
		if ctx.Err() != nil {
			if err == nil {
				_ = conn.Close()
			}
			return nil
		}
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return fmt.Errorf("accept on %s: %w", l.inner.Addr(), err)
			}
			// Too many open files, or a peer that disconnected. Both are transient.
			l.log.WarnContext(ctx, "accept failed, will retry", "addr", l.inner.Addr(), "in", acceptRetry, "err", err)
			if !wait.Sleep(ctx, acceptRetry) {
				return nil
			}
			continue
		}
		source := quota.Source(conn)
		release, err := l.admissionOf(conn).admit(source, l.IsNode != nil && l.IsNode(source))
		if err != nil {
			// Reject this connection, so that stalled handshakes cannot block all peers.
			l.logRejection(ctx, slog.LevelWarn, conn, err)
			_ = conn.Close()
			continue
		}
		handshakes.Go(func() {
			defer release()
			l.serve(ctx, &trackedConn{Conn: conn})
		})
	}
}

// serve hands a connection to its protocol's server, or rejects it.
func (l *Listener) serve(ctx context.Context, conn *trackedConn) {
	err := l.handOver(ctx, conn)
	if err == nil {
		return
	}
	l.admissionOf(conn).unproven.Count(quota.Source(conn), time.Now())
	if ctx.Err() == nil {
		l.logRejection(ctx, slog.LevelInfo, conn, err)
	}
	if conn.rejected {
		conn.linger()
	}
	_ = conn.Close()
}

func (l *Listener) logRejection(ctx context.Context, level slog.Level, conn net.Conn, err error) {
	if skipped, ok := l.rejectionLog.Pass(quota.Source(conn)); ok {
		l.log.Log(ctx, level, "connection refused", "addr", conn.RemoteAddr(), "not_logged", skipped, "err", err)
	}
}

// handOver identifies the peer and the protocol, and passes the connection to that protocol's
// server.
func (l *Listener) handOver(ctx context.Context, conn *trackedConn) error {
	ctx, cancel := context.WithTimeoutCause(ctx, handshakeTimeout,
		fmt.Errorf("no handshake within %s", handshakeTimeout))
	defer cancel()
	secure := tls.Server(conn, l.config)
	if err := secure.HandshakeContext(ctx); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		conn.rejected = len(secure.ConnectionState().PeerCertificates) > 0
		return fmt.Errorf("handshake: %w", err)
	}
	p, protocol, err := l.listenerFor(ctx, secure.ConnectionState(), conn)
	if err != nil {
		return err
	}
	l.open.add(conn, secure.ConnectionState())
	select {
	case p.conns <- secure:
		return nil
	case <-p.closed:
		return fmt.Errorf("protocol %q is no longer served", protocol)
	case <-ctx.Done():
		return fmt.Errorf("the server for protocol %q is not accepting connections", protocol)
	}
}

// listenerFor returns the listener that serves a connection.
func (l *Listener) listenerFor(ctx context.Context, state tls.ConnectionState, conn *trackedConn) (p *protocolListener, protocol string, err error) {
	protocol = state.NegotiatedProtocol
	credentialID, hasKey := mtls.UserKey(state)
	if isNode := !hasKey && len(state.PeerCertificates) > 0; isNode && apitunnel.IsRelayed(conn.LocalAddr()) {
		return nil, protocol, errors.New("nodes must connect to the control port, not to the HTTPS port")
	}
	if hasKey && l.users != nil {
		if isUser, err := l.users.admit(ctx, credentialID, conn); isUser {
			return l.users.protocolListener, protocol, err
		}
	}
	if protocol == ProtocolGRPC && (hasKey || len(state.PeerCertificates) == 0) && l.unauthenticated != nil {
		release, ok := l.admissionOf(conn).anonymous.Take(quota.Source(conn))
		if !ok {
			return nil, protocol, errors.New("too many concurrent connections without a certificate")
		}
		conn.then(release)
		l.admissionOf(conn).unproven.Count(quota.Source(conn), time.Now())
		return l.unauthenticated, protocol, nil
	}
	p, ok := l.byALPN[protocol]
	if !ok {
		return nil, protocol, fmt.Errorf("protocol %q is not served here", protocol)
	}
	return p, protocol, nil
}

// protocolListener hands out the connections of one protocol.
type protocolListener struct {
	addr   net.Addr
	conns  chan net.Conn
	once   sync.Once
	closed chan struct{}
}

// Accept waits for a connection whose handshake is done.
func (p *protocolListener) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close stops this protocol only; the port stays open for the others.
func (p *protocolListener) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// Addr is the address of the port.
func (p *protocolListener) Addr() net.Addr { return p.addr }
