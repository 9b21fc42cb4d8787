// Package https creates HTTP clients for third-party servers, such as an identity provider. The
// clients use only TLS, and limit the duration and size of a response.
package https

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"time"
)

// maxResponseBytes is the size limit for a response header, and separately for a response body.
const maxResponseBytes = 256 << 10

var errNotHTTPS = errors.New("only https is allowed")

// Dial opens a connection; nil selects the host's network.
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// NewClient returns a client that verifies servers against the PEM certificates in ca, or against
// the system roots if ca is empty. It uses the proxy in HTTPS_PROXY and does not reuse connections.
func NewClient(ca []byte, dial Dial, timeout time.Duration) *http.Client {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(ca) > 0 {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(ca) // if ca has no valid certificate, no server is trusted
	}
	return &http.Client{Timeout: timeout, Transport: transport{&http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dial, DisableKeepAlives: true,
		TLSClientConfig: config, TLSHandshakeTimeout: timeout, MaxResponseHeaderBytes: maxResponseBytes,
	}}}
}

type transport struct{ next *http.Transport }

// RoundTrip implements [http.RoundTripper]. It is also called for each redirect.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, errNotHTTPS
	}
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponseBytes)
	return response, nil
}
