package dockerapi

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/proto/call"
)

// TLS names the PEM files with which the API is served over TCP. They are read for each
// connection, so that they can be replaced without a restart.
type TLS struct {
	// CertFile and KeyFile are the server's certificate.
	CertFile, KeyFile string
	// ClientCA has the authorities whose certificates admit a client to everything.
	ClientCA string
}

// Check reports whether the files can be used.
func (t TLS) Check() error {
	_, err := t.config(nil)
	return err
}

// Listener returns a listener for the clients of l that show a certificate.
func (t TLS) Listener(l net.Listener) net.Listener {
	l = quota.Listener(l, maxConnections, maxConnectionsEach)
	return tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: t.config})
}

func (t TLS) config(*tls.ClientHelloInfo) (*tls.Config, error) {
	certificate, err := tls.LoadX509KeyPair(t.CertFile, t.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", t.CertFile, t.KeyFile, err)
	}
	pem, err := os.ReadFile(t.ClientCA)
	if err != nil {
		return nil, fmt.Errorf("client CA: %w", err)
	}
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("client CA %s: want certificates in PEM format", t.ClientCA)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, Certificates: []tls.Certificate{certificate},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: authorities,
		NextProtos: []string{"http/1.1"}, // HTTP/2 cannot be hijacked
	}, nil
}

// identified has a client's calls recorded under the name in its certificate. It checks
// the expiry again, since a connection can outlast it.
func identified(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		certificate := r.TLS.PeerCertificates[0]
		if time.Now().After(certificate.NotAfter) {
			w.Header().Set("Connection", "close")
			http.Error(w, "the client certificate has expired", http.StatusForbidden)
			return
		}
		// With the prefix, no certificate can pose as root.
		name := cmp.Or(certificate.Subject.CommonName, certificate.SerialNumber.Text(16))
		next.ServeHTTP(w, r.WithContext(call.AsUser(r.Context(), fmt.Sprintf("cert:%.90s", url.QueryEscape(name)))))
	}
}
