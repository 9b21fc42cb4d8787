package rest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/jsonstream"

	"github.com/muster/muster/proto/call"
)

func handlerOf(handle func(context.Context, *Call) error) Handler {
	return Handler{Routes: []Route{{Pattern: "POST /x", Handle: handle}}, Log: slog.New(slog.DiscardHandler)}
}

func TestErrorOf(t *testing.T) {
	for want, err := range map[string]error{
		"400 replicas -1":            fmt.Errorf("replicas -1: %w", errdefs.ErrInvalidArgument),
		"404 No such container: a":   Missing(errdefs.ErrNotFound, "container", "a"),
		"404 service a not found":    Missing(errdefs.ErrNotFound, "service", "a"),
		"409 " + nameTaken + ": web": fmt.Errorf("web: %w", errdefs.ErrAlreadyExists),
		"500 " + stale + ": web":     fmt.Errorf("web: %w", errdefs.ErrConflict),
		"500 no leader":              fmt.Errorf("no leader: %w", errdefs.ErrUnavailable),
		"503 " + notInSwarm:          Missing(call.ErrNoCluster(), "service", "a"),
		"503 " + notManager:          fmt.Errorf("list: %w", call.ErrOnWorker("m1", errdefs.ErrFailedPrecondition)),

		"409 " + nameTaken + ": volume a already exists": call.ErrNameTaken("volume", "a"),
		"409 " + nameTaken + ": secret a already exists": call.WithSubject(errdefs.ErrAlreadyExists.WithMessage("reworded"), call.ReasonNameTaken, "secret a"),

		"409 " + nameTaken + `: service a already exists, which is the same as "A" in DNS`: call.WithSubject(
			errdefs.ErrAlreadyExists.WithMessage(`a service named "a" exists already, which is the same as "A" in DNS`), call.ReasonNameTaken, "service a"),
	} {
		if e := ErrorOf(err); fmt.Sprint(e.Status, " ", e.Message) != want {
			t.Errorf("%d %s, want %s", e.Status, e.Message, want)
		}
	}
}

// TestResponseReachesClientThatIsStillWriting covers the common client that reads the response only
// after sending the entire request.
func TestResponseReachesClientThatIsStillWriting(t *testing.T) {
	server := httptest.NewServer(handlerOf(func(_ context.Context, c *Call) error { return c.Status(http.StatusNoContent) }))
	defer server.Close()
	for path, want := range map[string]int{"/x": http.StatusNoContent, "/none": http.StatusNotFound} {
		conn, err := net.DialTCP("tcp", nil, server.Listener.Addr().(*net.TCPAddr))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		const request = "POST %s HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s"
		err = conn.SetWriteBuffer(64 << 10)
		if _, sendErr := fmt.Fprintf(conn, request, path, maxBody, make([]byte, maxBody)); err != nil || sendErr != nil {
			t.Fatalf("%s: %v", path, errors.Join(err, sendErr))
		}
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%s: %s, want %d", path, resp.Status, want)
		}
	}
}

func TestErrorResponses(t *testing.T) {
	broken := errors.New("broken")
	decode := func(_ context.Context, c *Call) error { return c.Decode(new(struct{})) }
	for name, tc := range map[string]struct {
		handle     func(context.Context, *Call) error
		body, want string
	}{
		"body too large":       {decode, strings.Repeat(" ", maxBody+1), "413 "},
		"too many JSON values": {decode, strings.Repeat("{},", maxValues), "413 "},
		"wrong content type":   {decode, "{}", `400 {"message":"unsupported Content-Type`},
		"panic":                {func(context.Context, *Call) error { panic("bug") }, "", "500 "},
		"handler timeout": {func(ctx context.Context, _ *Call) error {
			<-ctx.Done()
			return ctx.Err()
		}, "", "504 "},
		"error in a progress stream": {func(_ context.Context, c *Call) error {
			return errors.Join(c.Progress(jsonstream.Message{Status: "a"}), broken)
		}, "", `200 {"status":"a"}` + "\n" + `{"error":"broken","errorDetail":{"message":"broken"}}`},
		"error in an output stream": {func(_ context.Context, c *Call) error {
			_, stderr := c.Output(false)
			fmt.Fprint(stderr, "a")
			return broken
		}, "", "200 \x02\x00\x00\x00\x00\x00\x00\x01a\x03\x00\x00\x00\x00\x00\x00\x08broken\r\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := httptest.NewRecorder()
			handlerOf(tc.handle).ServeHTTP(w, httptest.NewRequest("POST", "/x", strings.NewReader(tc.body)))
			if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, tc.want) {
				t.Errorf("%s: %q, want %q", name, got, tc.want)
			}
		})
	}
}

// rawCall sends a request in one write, half-closes the connection after the response headers, and
// reads the rest.
func rawCall(t *testing.T, h Handler, request string) (status int, body string, err error) {
	t.Helper()
	server := httptest.NewServer(h)
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "POST /x HTTP/1.1\r\nHost: docker\r\n"+request)
	wire := bufio.NewReader(conn)
	response, err := http.ReadResponse(wire, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	_ = conn.(*net.TCPConn).CloseWrite()
	all, err := io.ReadAll(io.MultiReader(response.Body, wire))
	return response.StatusCode, string(all), err
}

func TestFailedStreamAbortsConnection(t *testing.T) {
	_, _, err := rawCall(t, handlerOf(func(_ context.Context, c *Call) error {
		fmt.Fprint(c.Stream("application/x-tar"), "half")
		return errors.New("broken")
	}), "\r\n")
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("stream error = %v, want unexpected EOF", err)
	}
}

func TestHijackKeepsEarlyInputAndSurvivesHalfClose(t *testing.T) {
	echo := handlerOf(func(ctx context.Context, c *Call) error {
		stdio, err := c.Hijack(ctx, false)
		if err != nil {
			return err
		}
		input, err := io.ReadAll(stdio.In)
		fmt.Fprintf(stdio.Out, "%s", input)
		return errors.Join(err, ctx.Err())
	})
	for header, want := range map[string]int{"Upgrade: tcp\r\n": 101, "": 200} {
		if status, body, err := rawCall(t, echo, header+"\r\nearly"); status != want || body != "\x01\x00\x00\x00\x00\x00\x00\x05early" || err != nil {
			t.Errorf("%q: %d %q, %v", header, status, body, err)
		}
	}
}

func TestWebSocketChecksTheOrigin(t *testing.T) {
	server := httptest.NewServer(Handler{Log: slog.New(slog.DiscardHandler), Routes: []Route{{Pattern: "GET /x", Handle: func(ctx context.Context, c *Call) error {
		_, err := WebSocket(ctx, c, false)
		return err
	}}}})
	defer server.Close()
	for host, want := range map[string]int{"site.test": http.StatusSwitchingProtocols, "": http.StatusSwitchingProtocols, "docker": http.StatusForbidden} {
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(conn, "GET /x HTTP/1.1\r\nHost: %s\r\nOrigin: http://site.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"+
			"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n", host)
		if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.HasPrefix(line, fmt.Sprint("HTTP/1.1 ", want)) {
			t.Errorf("host %q: %q, %v; want %d", host, line, err, want)
		}
		conn.Close()
	}
}
