package httpproxy

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
	"time"
)

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func proxyTo(transport roundTripper) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Rewrite: func(*httputil.ProxyRequest) {}, Transport: transport,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
			w.Header().Set("Connection", "close")
			w.WriteHeader(http.StatusServiceUnavailable)
		},
	}
}

func TestErrorPrecedesTheEndOfAStalledUpload(t *testing.T) {
	proxy := proxyTo(func(*http.Request) (*http.Response, error) { return nil, errors.New("no backend") })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { Serve(proxy, w, r) }))
	defer server.Close()
	for name, start := range map[string]string{
		"known length": "Content-Length: 1000\r\n\r\nabc",
		"chunked":      "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := net.Dial("tcp", server.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if err := conn.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
				t.Fatal(err)
			}
			if _, err := io.WriteString(conn, "POST / HTTP/1.1\r\nHost: web.test\r\n"+start); err != nil {
				t.Fatal(err)
			}
			status, err := bufio.NewReader(conn).ReadString('\n')
			if !strings.Contains(status, " 503 ") {
				t.Errorf("the response starts with %q: %v", status, err)
			}
		})
	}
}

func TestTransportCannotReadAfterTheHandler(t *testing.T) {
	var body io.Reader
	start := make([]byte, 3)
	proxy := proxyTo(func(r *http.Request) (*http.Response, error) {
		body = r.Body
		_, err := io.ReadFull(body, start)
		return nil, errors.Join(err, errors.New("the backend has failed"))
	})
	Serve(proxy, httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader("abcdef")))
	if rest, err := io.ReadAll(body); string(start) != "abc" || !errors.Is(err, http.ErrBodyReadAfterClose) {
		t.Errorf("the transport read %q, and then %q: %v", start, rest, err)
	}
}
