package rest

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httputil"

	"github.com/muster/muster/internal/httpproxy"
)

// Proxy forwards the request through transport and streams the response back, including a protocol upgrade. The
// forwarded path has no version.
func Proxy(ctx context.Context, c *Call, transport http.RoundTripper) (err error) {
	_ = http.NewResponseController(c.w).EnableFullDuplex() // supported by HTTP/1, the only protocol served
	proxy := httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			_, r.Out.URL.Path = cutVersion(r.In.URL.Path)
			r.Out.Header.Del("Expect") // this server sends the 100 Continue
		},
		Transport:     transport,
		FlushInterval: -1,
		ModifyResponse: func(*http.Response) error {
			c.finish = abortOnError
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, failure error) { err = failure },
		ErrorLog:     slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
	// Remove the server from the context, so that the proxy returns on a broken response instead of panicking.
	httpproxy.Serve(&proxy, c.w, c.Request.WithContext(context.WithValue(ctx, http.ServerContextKey, nil)))
	return err
}
