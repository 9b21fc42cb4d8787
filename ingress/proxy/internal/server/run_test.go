package server

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestClosingPortWaitsForUpgradedConnections(t *testing.T) {
	// The key is the remaining lifetime of the connection.
	for lifetime, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: shutdownTimeout} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			// Like httputil.ReverseProxy, the handler closes the connection when the request is canceled.
			p := newPort(t.Context(), "", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				conn, _, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
				select {
				case <-r.Context().Done():
				case <-time.After(lifetime):
				}
			}))
			l := make(pipeListener, 1)
			l <- server
			go p.serve(l)
			if _, err := io.WriteString(client, "GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), shutdownTimeout)
			defer cancel()
			start := time.Now()
			p.close(ctx)
			waited := time.Since(start)
			if _, err := io.ReadAll(client); err != nil || waited != want || time.Since(start) != want {
				t.Errorf("the port closed after %s, and the connection after %s with %v; want %s", waited, time.Since(start), err, want)
			}
		})
	}
}
