package health

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/grpc"
	grpchealth "google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestInitialDelayAndSuccesses(t *testing.T) {
	start, h := time.Unix(0, 0), check(10*time.Second, time.Second, time.Minute, time.Second, 1)
	h.InitialDelay, h.Successes = durationpb.New(3*time.Second), 2
	tr, now := NewTracker(h, start), start
	for i, step := range []struct {
		wait    time.Duration
		code    int32
		healthy bool
	}{{3 * time.Second, 1, false}, {minWait, 0, false}, {10 * time.Second, 1, false}, {time.Second, 0, false}, {10 * time.Second, 0, true}} {
		wait := tr.Wait(now)
		now = now.Add(wait)
		if state := tr.Next(Result{Start: now, ExitCode: step.code}); wait != step.wait || (state == clusterpb.HealthStatus_STATE_HEALTHY) != step.healthy {
			t.Errorf("check %d: waited %s and is %s, want %+v", i, wait, state, step)
		}
	}
}

func TestHTTPSAndGRPC(t *testing.T) {
	web := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "shop" || r.Header.Get("X-Probe") != "a: b" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer web.Close()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, states := grpc.NewServer(), grpchealth.NewServer()
	states.SetServingStatus("down", healthpb.HealthCheckResponse_NOT_SERVING)
	healthpb.RegisterHealthServer(server, states)
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	_, webPort, _ := net.SplitHostPort(web.Listener.Addr().String())
	_, grpcPort, _ := net.SplitHostPort(l.Addr().String())

	for _, tt := range []struct {
		check        *clusterpb.HealthCheck
		passes, hook bool
	}{
		{&clusterpb.HealthCheck{Http: webPort, Https: true, Headers: []string{"Host: shop", "X-Probe: a: b"}}, true, true},
		{&clusterpb.HealthCheck{Http: webPort, Https: true}, false, true},
		{&clusterpb.HealthCheck{Grpc: grpcPort}, true, true},
		{&clusterpb.HealthCheck{Grpc: grpcPort + "/down"}, false, false},
		{&clusterpb.HealthCheck{Grpc: grpcPort + "/unknown"}, false, false},
	} {
		c := &Checker{Check: tt.check, Addresses: []string{"127.0.0.1"}}
		if code, output, err := c.perform(t.Context()); err != nil || (code == 0) != tt.passes {
			t.Errorf("%v: got %d, %q, %v", tt.check, code, output, err)
		}
		if err := c.RunHook(t.Context()); (err == nil) != tt.hook {
			t.Errorf("%v as a hook: %v", tt.check, err)
		}
	}
}
