package listen_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/mtls/mtlstest"
	"github.com/muster/muster/internal/route/apitunnel"
	"github.com/muster/muster/proto/call"
)

// proxied is the prefix of the addresses whose connections a proxyListener marks as relayed from the HTTPS port.
const proxied = "127.0.1."

type proxyListener struct{ net.Listener }

func (l proxyListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil && strings.HasPrefix(conn.RemoteAddr().String(), proxied) {
		conn = relayedConn{conn}
	}
	return conn, err
}

type relayedConn struct{ net.Conn }

func (relayedConn) LocalAddr() net.Addr { return apitunnel.Addr{} }

// startQuotaPort starts a control port that sends each client its class, "node" or "stranger"
// (unauthenticated), and keeps the connection open.
func startQuotaPort(t *testing.T, ca *mtlstest.CA) (addr string) {
	t.Helper()
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	config := mtls.Server{
		Credentials: mtlstest.Holding(ca.Issue("m1", mtlstest.Manager)).Current,
		Protocols:   map[string]call.Callers{listen.ProtocolGRPC: call.Anyone},
	}.TLS()
	l := listen.New(proxyListener{inner}, config, slog.New(slog.DiscardHandler))
	for name, from := range map[string]net.Listener{"node": l.For(listen.ProtocolGRPC), "stranger": l.ForStrangers()} {
		go func() {
			for {
				conn, err := from.Accept()
				if err != nil {
					return
				}
				go func() {
					_, _ = fmt.Fprint(conn, name)
					_, _ = io.Copy(io.Discard, conn)
					_ = conn.Close()
				}()
			}
		}()
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- l.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return inner.Addr().String()
}

// dialFrom opens a connection from an address and returns the class that the server assigned to it.
func dialFrom(t *testing.T, from, to string, config *tls.Config) (conn net.Conn, served string) {
	t.Helper()
	d := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: 5 * time.Second}
	raw, err := d.Dial("tcp", to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	if config == nil {
		return raw, ""
	}
	conn = tls.Client(raw, config)
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	output := make([]byte, 16)
	n, _ := conn.Read(output)
	return conn, string(output[:n])
}

// TestUnauthenticatedConnectionsAreLimited checks that unauthenticated clients cannot use up the connection quota of
// nodes, or the quota of unauthenticated clients at other addresses.
func TestUnauthenticatedConnectionsAreLimited(t *testing.T) {
	ca := mtlstest.New(t, "c1")
	addr := startQuotaPort(t, ca)
	unknown := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{listen.ProtocolGRPC}}
	known := mtls.ClientTLS(mtlstest.Holding(ca.Issue("w1", mtlstest.Worker)).Current, mtls.AnyManager(), listen.ProtocolGRPC)
	var open []net.Conn
	for i := range 16 {
		conn, served := dialFrom(t, "127.0.0.2", addr, unknown)
		if served != "stranger" {
			t.Fatalf("unauthenticated client %d was served as %q", i, served)
		}
		open = append(open, conn)
	}
	if _, served := dialFrom(t, "127.0.0.2", addr, unknown); served != "" {
		t.Errorf("an unauthenticated client over the per-address limit was served as %q, want it rejected", served)
	}
	if _, served := dialFrom(t, "127.0.0.3", addr, unknown); served != "stranger" {
		t.Errorf("an unauthenticated client from another address was served as %q", served)
	}
	if _, served := dialFrom(t, "127.0.0.2", addr, known); served != "node" {
		t.Errorf("a node from the limited address was served as %q", served)
	}
	_ = open[0].Close()
	for deadline := time.Now().Add(5 * time.Second); ; { // the server must first read the EOF
		if _, served := dialFrom(t, "127.0.0.2", addr, unknown); served == "stranger" {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("no unauthenticated client was admitted after another one disconnected")
		}
	}
}

// logBuffer collects log output.
type logBuffer struct {
	mu  sync.Mutex
	log strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.log.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.log.String()
}

// TestRejectionLoggingIsRateLimited checks that a repeatedly rejected client does not flood the log.
func TestRejectionLoggingIsRateLimited(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var log logBuffer
	config := mtls.Server{Credentials: mtlstest.Holding(mtlstest.New(t, "c1").Issue("m1", mtlstest.Manager)).Current}.TLS()
	l := listen.New(inner, config, slog.New(slog.NewTextHandler(&log, nil)))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- l.Run(ctx) }()
	for i := range 100 {
		conn, _ := dialFrom(t, fmt.Sprint("127.0.0.", 2+i%2), inner.Addr().String(), nil)
		_, _ = fmt.Fprint(conn, "GET / HTTP/1.1\r\n\r\n")
		_, _ = io.Copy(io.Discard, conn) // until the server rejects it
		_ = conn.Close()
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	for _, from := range []string{"addr=127.0.0.2:", "addr=127.0.0.3:"} {
		if n := strings.Count(log.String(), from); n < 1 || n > 3 { // a slow run may log a few
			t.Errorf("%d log lines for %s, want one:\n%s", n, from, log.String())
		}
	}
}

// TestHalfOpenHandshakes checks that half-open handshakes from one address do not block other
// addresses.
func TestHalfOpenHandshakes(t *testing.T) {
	ca := mtlstest.New(t, "c1")
	addr := startQuotaPort(t, ca)
	for range 600 { // more than the global limit
		dialFrom(t, "127.0.0.2", addr, nil)
	}
	known := mtls.ClientTLS(mtlstest.Holding(ca.Issue("w1", mtlstest.Worker)).Current, mtls.AnyManager(), listen.ProtocolGRPC)
	if _, served := dialFrom(t, "127.0.0.3", addr, known); served != "node" {
		t.Errorf("a node from another address was served as %q", served)
	}
}

// TestFloodOfTheHTTPSPort checks that visitors, whom the firewall keeps from the control port, cannot block a join.
func TestFloodOfTheHTTPSPort(t *testing.T) {
	addr := startQuotaPort(t, mtlstest.New(t, "c1"))
	unknown := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{listen.ProtocolGRPC}}
	for i := range 128 {
		dialFrom(t, fmt.Sprint(proxied, 1+i%10), addr, unknown)
	}
	if _, served := dialFrom(t, proxied+"11", addr, unknown); served != "" {
		t.Errorf("a visitor over the limit was served as %q", served)
	}
	if _, served := dialFrom(t, "127.0.0.2", addr, unknown); served != "stranger" {
		t.Errorf("after idle connections, a joining node was served as %q", served)
	}
	for i := range 600 {
		dialFrom(t, fmt.Sprint(proxied, 1+i%10), addr, nil)
	}
	if _, served := dialFrom(t, "127.0.0.2", addr, unknown); served != "stranger" {
		t.Errorf("after half-open handshakes, a joining node was served as %q", served)
	}
}
