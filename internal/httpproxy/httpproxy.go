// Package httpproxy runs a reverse proxy that can respond before the client has sent the entire request body.
package httpproxy

import (
	"io"
	"net/http"
	"net/http/httputil"
	"sync/atomic"
)

// Serve is like proxy.ServeHTTP, but leaves it to the server to close the request body. ReverseProxy closes the body
// before the response is flushed, and for HTTP/1 that waits, without a deadline, for the rest of a stalled upload.
func Serve(proxy *httputil.ReverseProxy, w http.ResponseWriter, r *http.Request) {
	if r.Body != nil && r.ContentLength != 0 {
		copied := *r
		copied.Body = &lentBody{body: r.Body}
		r = &copied
	}
	proxy.ServeHTTP(w, r)
}

// lentBody is a request body whose Close only ends its own use. The transport may still read it after the handler has
// returned.
type lentBody struct {
	body   io.Reader
	closed atomic.Bool
}

// Read implements io.Reader.
func (b *lentBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	return b.body.Read(p)
}

// Close implements io.Closer.
func (b *lentBody) Close() error {
	b.closed.Store(true)
	return nil
}
