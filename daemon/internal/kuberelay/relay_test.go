package kuberelay

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/test/bufconn"
)

// dialManager connects to a manager that sends its name, unless the name describes a failure.
func dialManager(ctx context.Context, name string) (net.Conn, error) {
	switch name {
	case "silent":
		<-ctx.Done()
		return nil, ctx.Err()
	case "stopped":
		return nil, errors.New("connection refused")
	}
	near, far := net.Pipe()
	go func() { _, _ = io.WriteString(far, name) }()
	return near, nil
}

func TestConnectionsFollowManagersAndPods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		socket, pods := bufconn.Listen(16), map[string]bool{"pod": true}
		r := New(func(string) (net.Listener, error) { return socket, nil }, dialManager, slog.New(slog.DiscardHandler))
		// expect reads the manager's name, or "" if the connection ends.
		expect := func(conn net.Conn, want string) {
			t.Helper()
			got := make([]byte, 16)
			if n, _ := conn.Read(got); string(got[:n]) != want {
				t.Errorf("read %q, want %q", got[:n], want)
			}
		}
		connect := func(want string) net.Conn {
			t.Helper()
			conn, err := socket.Dial()
			if err != nil {
				t.Fatal(err)
			}
			expect(conn, want)
			return conn
		}
		r.Set(pods, nil)
		connect("")
		r.Set(pods, []string{"silent", "stopped", "a"})
		first := connect("a")
		r.Set(pods, []string{"b"})
		expect(first, "")
		second := connect("b")
		r.Set(nil, []string{"b"})
		expect(second, "")
		if _, err := socket.Dial(); err == nil {
			t.Error("the socket outlives its pod")
		}
	})
}
