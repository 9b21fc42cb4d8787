package driver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/logdriver"
)

const (
	// rejectionWait is how long a new TCP connection is watched before it is used. Some rejections arrive late: a proxy
	// without a backend accepts the connection and then closes it, and TLS 1.3 rejects a client certificate only after
	// the handshake.
	rejectionWait = 200 * time.Millisecond
	// After every udpBurst datagrams, the sender sleeps for udpPause. During the pause, the receiver can drain its
	// buffer, or the receiver's host can report a closed port.
	udpBurst = 100
	udpPause = 10 * time.Millisecond
)

var errClosed = errors.New("the receiver closed the connection")

// socket is a connection to a receiver, opened on demand.
type socket struct {
	cfg  logdriver.Config
	conn net.Conn     // nil while disconnected
	tcp  *net.TCPConn // conn's underlying connection; nil unless TCP
}

// use connects if necessary and calls f. A failure closes the connection.
func (s *socket) use(ctx context.Context, f func() error) error {
	if s.tcp != nil && !established(s.tcp) {
		s.Close()
	}
	if s.conn == nil {
		if err := s.dial(ctx); err != nil {
			s.Close()
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	conn := s.conn
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err := f()
	if timedOut := !stop(); timedOut || err != nil {
		s.Close()
	}
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func (s *socket) dial(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	var dialer net.Dialer
	if s.conn, err = dialer.DialContext(ctx, s.cfg.Address.Network, s.cfg.Address.Target); err != nil {
		return err
	}
	var isTCP bool
	if s.tcp, isTCP = s.conn.(*net.TCPConn); !isTCP {
		return nil
	}
	if s.cfg.Address.TLS {
		config, err := tlsConfig(s.cfg.TLS)
		if err != nil {
			return err
		}
		config.ServerName, _, _ = net.SplitHostPort(s.cfg.Address.Target)
		secure := tls.Client(s.conn, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			return err
		}
		s.conn = secure
	}
	return s.awaitRejection(rejectionWait)
}

// awaitRejection watches the connection for d to detect a rejection. It returns nil if the receiver sends
// nothing, which is the expected behavior.
func (s *socket) awaitRejection(d time.Duration) error {
	if err := s.conn.SetReadDeadline(time.Now().Add(d)); err != nil {
		return err
	}
	switch _, err := s.conn.Read(make([]byte, 1)); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return s.conn.SetReadDeadline(time.Time{})
	case errors.Is(err, io.EOF):
		return errClosed
	case err == nil:
		return errors.New("the receiver uses another protocol or requires authentication")
	default:
		return err
	}
}

// write sends messages that the receiver does not acknowledge.
func (s *socket) write(ctx context.Context, messages ...[]byte) error {
	return s.use(ctx, func() error {
		if s.datagrams() {
			return s.writeDatagrams(messages)
		}
		if _, err := s.conn.Write(slices.Concat(messages...)); err != nil || s.tcp == nil {
			return err
		}
		return awaitAcknowledged(s.tcp)
	})
}

func (s *socket) datagrams() bool {
	return s.cfg.Address.Network == "udp" || s.cfg.Address.Network == "unixgram"
}

func (s *socket) writeDatagrams(messages [][]byte) error {
	for burst := range slices.Chunk(messages, udpBurst) {
		for _, m := range burst {
			if _, err := s.conn.Write(m); err != nil {
				return err
			}
		}
		if s.cfg.Address.Network == "udp" {
			if err := s.awaitRejection(udpPause); err != nil {
				return err
			}
		}
	}
	return nil
}

// Close implements Driver.
func (s *socket) Close() {
	if s.conn != nil {
		_ = s.conn.Close()
	}
	s.conn, s.tcp = nil, nil
}

// awaitAcknowledged waits until the receiver's kernel has acknowledged all written data, or the
// connection is closed. A write alone succeeds even when the network is down.
func awaitAcknowledged(c *net.TCPConn) error {
	delays := wait.Exact(time.Millisecond, 100*time.Millisecond)
	for {
		info, err := tcpInfo(c)
		switch {
		case err != nil:
			return err
		case info.State != unix.BPF_TCP_ESTABLISHED:
			return errClosed
		case info.Unacked == 0 && info.Notsent_bytes == 0:
			return nil
		}
		<-time.After(delays.Next())
	}
}

func established(c *net.TCPConn) bool {
	info, err := tcpInfo(c)
	return err == nil && info.State == unix.BPF_TCP_ESTABLISHED
}

func tcpInfo(c *net.TCPConn) (info *unix.TCPInfo, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	closed := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	return info, errors.Join(closed, err)
}
