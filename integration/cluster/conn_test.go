package cluster

import (
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// TestReadDoesNotBlockAfterFailedWrite checks a property of TCP that gRPC relies on.
func TestReadDoesNotBlockAfterFailedWrite(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(n *network, client, server *end)
		want string
	}{
		"data in flight": {func(_ *network, _, server *end) { _ = server.Close() }, "bye"},
		"data blocked by a partition": {func(n *network, _, server *end) {
			_ = server.Close()
			n.isolate("b", true)
		}, "bye"},
		"local end closed": {func(_ *network, client, _ *end) { _ = client.Close() }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork()
				a, b := n.host("a", netip.MustParseAddr("192.0.2.1")), n.host("b", netip.MustParseAddr("192.0.2.2"))
				client, server, err := n.pair(a, &listener{host: b})
				if err != nil {
					t.Fatal(err)
				}
				if _, err := io.WriteString(server, "bye"); err != nil {
					t.Fatal(err)
				}
				c.harm(n, client, server)
				if _, err := io.WriteString(client, "hello"); err == nil {
					t.Fatal("the write did not fail")
				}
				start := time.Now()
				_ = client.SetReadDeadline(start.Add(time.Second))
				if got, _ := io.ReadAll(client); string(got) != c.want || time.Since(start) > 0 {
					t.Errorf("read %q after %s, want %q immediately", got, time.Since(start), c.want)
				}
			})
		})
	}
}
