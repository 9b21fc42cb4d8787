package server

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener accepts one in-memory connection.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (l pipeListener) Close() error { close(l); return nil }
func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// connect returns a connection to a port that serves h.
func connect(t *testing.T, h http.HandlerFunc) net.Conn {
	t.Helper()
	client, server := net.Pipe()
	l, p := make(pipeListener, 1), newPort(t.Context(), "", h)
	l <- server
	go p.serve(l)
	t.Cleanup(func() { _ = errors.Join(client.Close(), p.server.Close()) })
	return client
}

func TestSlowHeaderIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, start := connect(t, http.NotFound), time.Now()
		_, err := io.WriteString(c, "GET /a/long/path HTTP/1.1\r\nHost: shop.test\r\n")
		go func() { _, _ = io.Copy(io.Discard, c) }()
		for ; err == nil; _, err = io.WriteString(c, "A: b\r\n") {
			time.Sleep(3 * time.Second)
		}
		if took := time.Since(start); took < headerTimeout || took > headerTimeout+3*time.Second {
			t.Errorf("the connection was closed after %s", took)
		}
	})
}

func TestOversizedHeaderIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := connect(t, http.NotFound)
		go func() {
			_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: shop.test\r\nA: "+strings.Repeat("a", 2*maxHeader)+"\r\n\r\n")
		}()
		if line, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(line, " 431 ") {
			t.Errorf("got %q, %v", line, err)
		}
		time.Sleep(time.Second) // net/http lingers before it closes the connection
	})
}

func TestHeaderMayHaveManyLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := connect(t, http.NotFound)
		go func() {
			_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: shop.test\r\n"+strings.Repeat("A: b\r\n", 5000)+"\r\n")
		}()
		if line, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(line, " 404 ") {
			t.Errorf("got %q, %v", line, err)
		}
	})
}

func TestOnlyAStalledBodyIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		received := make(chan int64)
		c := connect(t, func(w http.ResponseWriter, r *http.Request) {
			body := newRequestBody(r, w)
			n, _ := io.Copy(io.Discard, body)
			if !errors.Is(body.failure(), os.ErrDeadlineExceeded) {
				t.Errorf("the body failed with %v", body.failure())
			}
			received <- n
		})
		_, _ = io.WriteString(c, "POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 10\r\nContent-Type: application/grpc\r\n\r\n")
		for range 5 {
			time.Sleep(stallTimeout - time.Second)
			_, _ = io.WriteString(c, "a")
		}
		stalled := time.Now()
		if n := <-received; n != 5 || time.Since(stalled) != stallTimeout {
			t.Errorf("received %d bytes, and gave up after %s", n, time.Since(stalled))
		}
		_ = c.Close()
		time.Sleep(time.Second) // net/http lingers before it closes the connection
	})
}

func TestStalledBodyOfARejectedRequestIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, start := connect(t, newHandler(nil, nil).ServeHTTP), time.Now()
		_, _ = io.WriteString(c, "POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 10\r\n\r\n")
		if got, _ := io.ReadAll(c); !strings.Contains(string(got), " 404 ") || time.Since(start) > stallTimeout {
			t.Errorf("got %q after %s", got, time.Since(start))
		}
		time.Sleep(time.Second) // net/http lingers before it closes the connection
	})
}

// deadlineWriter records whether each write had a deadline.
type deadlineWriter struct {
	http.ResponseWriter
	deadline time.Time
	limited  []bool
}

func (w *deadlineWriter) SetWriteDeadline(at time.Time) error {
	w.deadline = at
	return nil
}

func (w *deadlineWriter) Write(p []byte) (int, error) {
	w.limited = append(w.limited, !w.deadline.IsZero())
	return len(p), nil
}

func TestOnlyAnHTTP2WriteThatCanBlockHasADeadline(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		w := new(deadlineWriter)
		r := recorder{ResponseWriter: w, multiplexed: http2}
		_, _ = r.Write(make([]byte, unlimitedBytes))
		_, _ = r.Write([]byte("more"))
		if w.limited[0] || w.limited[1] != http2 || !w.deadline.IsZero() {
			t.Errorf("HTTP/2 is %t: the writes had deadlines %v, and %v remains", http2, w.limited, w.deadline)
		}
	}
}
