package proxy

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	grpcstatus "google.golang.org/grpc/status"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// countResponses sends requests with a body, and counts the responses.
func countResponses(t *testing.T, c *http.Client, requests int) map[string]int {
	t.Helper()
	count := make(map[string]int)
	for range requests {
		count[send(t.Context(), c, "http://shop.test/", "body").body]++
	}
	return count
}

func TestBalancingSkipsDeadAndExcludedTasks(t *testing.T) {
	t.Parallel()
	n, a, b, c := newNode(t), echo(t, "a"), echo(t, "b"), echo(t, "c")
	c.server.Close()
	n.put(site(t, a, b, c))
	if got := countResponses(t, n.client(), 20); got["a /body"] != 10 || got["b /body"] != 10 {
		t.Errorf("with a dead task: %v", got)
	}
	n.exclude(a.GetTaskId())
	if got := countResponses(t, n.client(), 5); got["b /body"] != 5 {
		t.Errorf("with an excluded task: %v", got)
	}
	n.put(site(t, c))
	if r := send(t.Context(), n.client(), "http://shop.test/", ""); r.code != http.StatusBadGateway || strings.Contains(r.body, "127.") {
		t.Errorf("without a live task: %+v", r)
	}
}

func TestRequestIsNotRepeatedAfterATaskReceivedIt(t *testing.T) {
	t.Parallel()
	n, received := newNode(t), make(chan struct{}, 2)
	crash := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		received <- struct{}{}
		panic(http.ErrAbortHandler)
	})
	n.put(site(t, newTask(t, crash), newTask(t, crash)))
	if r := send(t.Context(), n.client(), "http://shop.test/", "order"); r.code != http.StatusBadGateway || len(received) != 1 {
		t.Errorf("got %d after %d deliveries", r.code, len(received))
	}
}

// TestResponseDuringUpload sends the second half of a body only after the task has responded to the first.
func TestResponseDuringUpload(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(site(t, newTask(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		_ = control.EnableFullDuplex()
		_ = control.Flush()
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	}))))
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", n.cfg.HTTP)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = io.WriteString(c, "POST / HTTP/1.1\r\nHost: shop.test\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n")
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	_, _ = io.WriteString(c, "2\r\ncd\r\n0\r\n\r\n")
	if got, err := io.ReadAll(response.Body); err != nil || string(got) != "abcd" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestStickyCookie(t *testing.T) {
	t.Parallel()
	n, tasks := newNode(t), map[string]*task{"a /body": echo(t, "a"), "b /body": echo(t, "b")}
	n.put(hostOf("shop.test", routeTo(&clusterpb.Route{Sticky: true}, tasks["a /body"], tasks["b /body"])))
	c := n.client()
	c.Jar, _ = cookiejar.New(nil)
	first := send(t.Context(), c, "http://shop.test/", "body").body
	if got := countResponses(t, c, 6); got[first] != 6 {
		t.Fatalf("pinned to %q: %v", first, got)
	}
	n.exclude(tasks[first].GetTaskId())
	second := send(t.Context(), c, "http://shop.test/", "body").body
	n.exclude()
	if got := countResponses(t, c, 6); second == first || got[second] != 6 {
		t.Errorf("moved from %q to %q: %v", first, second, got)
	}
}

// TestRemovedTaskLosesItsConnections covers an idle connection, and one that is busy with a stream during the removal.
func TestRemovedTaskLosesItsConnections(t *testing.T) {
	t.Parallel()
	n, finish := newNode(t), make(chan struct{})
	old := newTask(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stream" {
			_, _ = io.WriteString(w, "first\n")
			_ = http.NewResponseController(w).Flush()
			<-finish
			_, _ = io.WriteString(w, "last\n")
		}
	}))
	n.put(site(t, old))
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://shop.test/stream", nil)
	stream, err := n.client().Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()
	lines := bufio.NewReader(stream.Body)
	if line, _ := lines.ReadString('\n'); line != "first\n" || stream.ProtoMajor != 2 {
		t.Fatalf("got %q over %s", line, stream.Proto)
	}
	send(t.Context(), n.client(), "http://shop.test/", "")
	n.put(site(t, echo(t, "new")))
	eventually(t, "the idle connection is closed", func() bool { return old.open.Load() == 1 })
	close(finish)
	if rest, err := io.ReadAll(lines); err != nil || string(rest) != "last\n" {
		t.Errorf("the stream ended with %q, %v", rest, err)
	}
	eventually(t, "the stream's connection is closed", func() bool { return old.open.Load() == 0 })
}

func TestWebSocketSurvivesRouteChanges(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(site(t, newTask(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, err := websocket.Accept(w, r, nil); err == nil {
			stream := websocket.NetConn(t.Context(), c, websocket.MessageText)
			_, _ = io.Copy(stream, stream)
		}
	}))))
	c, _, err := websocket.Dial(t.Context(), "wss://shop.test/", &websocket.DialOptions{HTTPClient: n.client()}) //nolint:bodyclose // the library closes it
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.CloseNow() }()
	n.put(site(t), hostOf("other.test", routeTo(&clusterpb.Route{})))
	if err := c.Write(t.Context(), websocket.MessageText, []byte("ping")); err != nil {
		t.Fatal(err)
	}
	if _, got, err := c.Read(t.Context()); err != nil || string(got) != "ping" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestGRPC(t *testing.T) {
	t.Parallel()
	n, server, states := newNode(t), grpc.NewServer(), health.NewServer()
	healthpb.RegisterHealthServer(server, states)
	n.put(site(t, newTask(t, server)))
	for addr, security := range map[string]credentials.TransportCredentials{
		n.cfg.HTTP:  insecure.NewCredentials(),
		n.cfg.HTTPS: credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}),
	} {
		conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(security), grpc.WithAuthority("shop.test"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		client := healthpb.NewHealthClient(conn)
		if _, err := client.Check(t.Context(), &healthpb.HealthCheckRequest{Service: "unknown"}); grpcstatus.Code(err) != codes.NotFound {
			t.Errorf("%s: a failing call returned %v", addr, err)
		}
		watch, err := client.Watch(t.Context(), &healthpb.HealthCheckRequest{Service: addr})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []healthpb.HealthCheckResponse_ServingStatus{healthpb.HealthCheckResponse_SERVICE_UNKNOWN, healthpb.HealthCheckResponse_SERVING} {
			if got, err := watch.Recv(); err != nil || got.GetStatus() != want {
				t.Errorf("%s: the stream returned %v, %v, want %v", addr, got, err, want)
			}
			states.SetServingStatus(addr, healthpb.HealthCheckResponse_SERVING)
		}
	}
}

func TestBackendProtocols(t *testing.T) {
	t.Parallel()
	n, protocol := newNode(t), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) })
	secure := httptest.NewTLSServer(protocol)
	defer secure.Close()
	outgoing := newTask(t, protocol) // its spec has another protocol than the route
	outgoing.Protocol = clusterpb.Route_PROTOCOL_UNSPECIFIED.Enum()
	n.put(hostOf("shop.test",
		routeTo(&clusterpb.Route{Path: "/moved", Protocol: clusterpb.Route_PROTOCOL_HTTPS}, outgoing),
		routeTo(&clusterpb.Route{Path: "/tls", Protocol: clusterpb.Route_PROTOCOL_HTTPS}, &task{MeshEndpoint: endpointAt(secure.Listener.Addr())}),
		routeTo(&clusterpb.Route{Path: "/h2c", Protocol: clusterpb.Route_PROTOCOL_H2C}, newTask(t, protocol))))
	for path, want := range map[string]string{"/tls": "HTTP/1.1", "/h2c": "HTTP/2.0", "/moved": "HTTP/1.1"} {
		if got := send(t.Context(), n.client(), "http://shop.test"+path, "").body; got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

func TestRequestWakesAServiceAtZero(t *testing.T) {
	t.Parallel()
	n, asleep, awake := newNode(t), site(t), site(t, echo(t, "web"))
	asleep.Routes[0].OnDemand = true
	n.put(asleep)
	responded, c := make(chan reply), n.client()
	go func() { responded <- send(t.Context(), c, "http://shop.test/", "body") }()
	for range 2 { // the second report is a reminder
		if got := <-n.woken; !slices.Equal(got, []string{"service-id"}) {
			t.Errorf("woke %v", got)
		}
	}
	n.put(awake)
	if r := <-responded; r.body != "web /body" {
		t.Errorf("got %+v", r)
	}
}
