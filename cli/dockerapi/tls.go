package dockerapi

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/proto/call"
)

// TLS names the PEM files with which the API is served over TCP. They are read for each
// use, so that they can be replaced without a restart.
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

// listener returns a listener for the clients of l that show a certificate.
func (t TLS) listener(l net.Listener) net.Listener {
	l = quota.Listener(l, maxConnections, maxConnectionsEach)
	return tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: t.config})
}

func (t TLS) config(*tls.ClientHelloInfo) (*tls.Config, error) {
	certificate, err := tls.LoadX509KeyPair(t.CertFile, t.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", t.CertFile, t.KeyFile, err)
	}
	authorities, err := t.authorities()
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, Certificates: []tls.Certificate{certificate},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: authorities,
		NextProtos: []string{"http/1.1"}, // HTTP/2 cannot be hijacked
	}, nil
}

func (t TLS) authorities() (*x509.CertPool, error) {
	pem, err := os.ReadFile(t.ClientCA)
	if err != nil {
		return nil, fmt.Errorf("client CA: %w", err)
	}
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("client CA %s: want certificates in PEM format", t.ClientCA)
	}
	return authorities, nil
}

// verify checks a client's chain for each request, since a connection can outlast its
// certificate and the trust in its CA.
func (t TLS) verify(chain []*x509.Certificate) error {
	// Otherwise the cluster's root, given as ClientCA, would make every worker root.
	if _, err := mtls.FromCertificate(chain[0]); err == nil {
		return errors.New("the certificate of a node gives no access to Docker's API")
	}
	roots, err := t.authorities()
	if err != nil {
		return err
	}
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err = chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err
}

// guard admits a client, and has its calls recorded under the name in its certificate.
func (t TLS) guard(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := t.verify(r.TLS.PeerCertificates); err != nil {
			w.Header().Set("Connection", "close")
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		certificate := r.TLS.PeerCertificates[0]
		// With the prefix, no certificate can pose as root.
		name := cmp.Or(certificate.Subject.CommonName, certificate.SerialNumber.Text(16))
		next.ServeHTTP(w, r.WithContext(call.AsUser(r.Context(), fmt.Sprintf("cert:%.90s", url.QueryEscape(name)))))
	}
}
