package proxy

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestOneRequestCrashesOneTask sends a GET over idle connections to tasks that exit when they receive it.
func TestOneRequestCrashesOneTask(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		protocol clusterpb.Route_Protocol
		h2       bool
	}{
		"http": {}, "h2c": {protocol: clusterpb.Route_PROTOCOL_H2C},
		"https": {protocol: clusterpb.Route_PROTOCOL_HTTPS}, "h2": {clusterpb.Route_PROTOCOL_HTTPS, true},
	} {
		t.Run(name, func(t *testing.T) {
			var crashes atomic.Int32
			tasks := make([]*task, 3)
			var servers sync.Map // by address
			crash := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if s, _ := servers.Load(r.Context().Value(http.LocalAddrContextKey).(net.Addr).String()); r.URL.Path == "/crash" {
					crashes.Add(1)
					_ = s.(*http.Server).Close()
				}
			})
			for i := range tasks {
				if tt.protocol == clusterpb.Route_PROTOCOL_HTTPS {
					s := httptest.NewUnstartedServer(crash)
					s.EnableHTTP2 = tt.h2
					s.StartTLS()
					t.Cleanup(s.Close)
					tasks[i] = &task{server: s, MeshEndpoint: endpointAt(s.Listener.Addr())}
				} else {
					tasks[i] = newTask(t, crash)
				}
				servers.Store(tasks[i].server.Listener.Addr().String(), tasks[i].server.Config)
			}
			n := newNode(t)
			n.put(hostOf("shop.test", routeTo(&clusterpb.Route{Protocol: tt.protocol}, tasks...)))
			c := n.client()
			useEachTask := func() {
				for range tasks {
					if r := send(t.Context(), c, "http://shop.test/", ""); r.code != http.StatusOK {
						t.Fatalf("got %+v", r)
					}
				}
			}
			useEachTask()
			if r := send(t.Context(), c, "http://shop.test/crash", ""); r.code != http.StatusBadGateway || crashes.Load() != 1 {
				t.Fatalf("got %d after %d crashes", r.code, crashes.Load())
			}
			useEachTask()
		})
	}
}

func TestRequestIsRepeatedToItsTaskAtMostOnce(t *testing.T) {
	t.Parallel()
	const connections = 5
	var arrived, clients sync.WaitGroup
	var deliveries atomic.Int32
	arrived.Add(connections)
	n := newNode(t)
	n.put(site(t, newTask(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/crash" {
			deliveries.Add(1)
			panic(http.ErrAbortHandler)
		}
		arrived.Done()
		arrived.Wait()
	}))))
	c := n.client()
	for range connections {
		clients.Go(func() { send(t.Context(), c, "http://shop.test/", "") })
	}
	clients.Wait()
	if r := send(t.Context(), c, "http://shop.test/crash", ""); r.code != http.StatusBadGateway || deliveries.Load() > 2 {
		t.Errorf("got %d after %d deliveries", r.code, deliveries.Load())
	}
}
