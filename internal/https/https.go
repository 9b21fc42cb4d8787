// Package https makes HTTP clients for servers that are not ours, such as an identity
// provider: they speak TLS only, and bound how long an answer takes and how large it is.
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

// maxAnswer bounds the header of an answer, and its body, in bytes.
const maxAnswer = 256 << 10

// Dial opens a connection; nil is the machine's network.
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// NewClient returns a client that verifies servers by the PEM certificates in ca, or by the
// system's if that is empty. It uses the proxy that HTTPS_PROXY names, and keeps no connection.
func NewClient(ca []byte, dial Dial, timeout time.Duration) *http.Client {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(ca) > 0 {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(ca) // if there are none, no server is trusted
	}
	return &http.Client{Timeout: timeout, Transport: transport{&http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dial, DisableKeepAlives: true,
		TLSClientConfig: config, TLSHandshakeTimeout: timeout, MaxResponseHeaderBytes: maxAnswer,
	}}}
}

type transport struct{ next *http.Transport }

// RoundTrip implements [http.RoundTripper]. It also sees where redirects lead.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, errors.New("only https is allowed")
	}
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxAnswer)
	return response, nil
}
