package docker

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/proto/audit"
	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// TLS names the PEM files used to serve the API over TCP. They are read on each use, so they can be
// replaced without a restart.
type TLS struct {
	// CertFile and KeyFile are the server's certificate and private key.
	CertFile, KeyFile string
	// ClientCA holds the CAs whose client certificates grant full access. If it is empty, only the cluster's users are
	// admitted.
	ClientCA string
	// Refused records rejected certificates. It may be nil.
	Refused audit.Refuser
}

// Check reports whether the files can be used.
func (t TLS) Check() error {
	_, err := t.config(nil)
	return err
}

// listener wraps l in a TLS listener that requires a client certificate.
func (t TLS) listener(l net.Listener) net.Listener {
	l = quota.Listener(l, maxConnections, maxConnectionsPerAddr)
	return tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: t.config})
}

//nolint:contextcheck,nolintlint // a handshake has its own context; the finding is at the callers
func (t TLS) config(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	certificate, err := textfile.KeyPair(t.CertFile, t.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", t.CertFile, t.KeyFile, err)
	}
	if _, err := t.clientCAs(); err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, Certificates: []tls.Certificate{certificate},
		ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if _, ok := mtls.UserKey(cs); ok {
				return nil // guard verifies the user's key with the cluster
			}
			return t.audit(hello.Context(), hello.Conn.RemoteAddr().String(), t.verifyChain(cs.PeerCertificates))
		},
		NextProtos: []string{"http/1.1"}, // HTTP/2 cannot be hijacked
	}, nil
}

func (t TLS) clientCAs() (*x509.CertPool, error) {
	authorities := x509.NewCertPool()
	if t.ClientCA == "" {
		return authorities, nil
	}
	pem, err := textfile.Read(t.ClientCA)
	if err != nil {
		return nil, fmt.Errorf("client CA: %w", err)
	}
	if !authorities.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("client CA %s: must contain certificates in PEM format", t.ClientCA)
	}
	return authorities, nil
}

// verify checks a client's chain on each request, because the certificate can expire, or its CA can be removed, while
// the connection is open.
func (t TLS) verify(chain []*x509.Certificate) error {
	// Reject node certificates. If ClientCA were the cluster's root CA, any worker would get full access.
	if _, err := mtls.FromCertificate(chain[0]); err == nil {
		return errors.New("a node certificate does not grant access to the Docker API")
	}
	return t.verifyChain(chain)
}

func (t TLS) verifyChain(chain []*x509.Certificate) error {
	roots, err := t.clientCAs()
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

// guard passes authenticated requests to next and rejects the others.
func (t TLS) guard(local nodepb.LocalServiceClient, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, err := t.admit(r.Context(), local, *r.TLS, r.RemoteAddr)
		if err != nil {
			w.Header().Set("Connection", "close")
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	}
}

// admit returns the context for a client's calls. A cluster user gets that user's permissions.
// Other clients get root's permissions and are audited under the name in their certificate.
func (t TLS) admit(ctx context.Context, local nodepb.LocalServiceClient, cs tls.ConnectionState, addr string) (context.Context, error) {
	if credentialID, ok := mtls.UserKey(cs); ok {
		ctx = call.AsPerson(ctx, credentialID, addr)
		// Make one call to authenticate the user, because some routes would otherwise make no authenticated call.
		_, err := local.GetStatus(ctx, &nodepb.GetStatusRequest{})
		return ctx, err
	}
	certificate := cs.PeerCertificates[0]
	// The "cert:" prefix prevents a certificate from impersonating root.
	name := cmp.Or(certificate.Subject.CommonName, certificate.SerialNumber.Text(16))
	return call.AsUser(ctx, fmt.Sprintf("cert:%.90s", url.QueryEscape(name)), addr), t.audit(ctx, addr, t.verify(cs.PeerCertificates))
}

// audit records a certificate rejection if err is not nil, and returns err.
func (t TLS) audit(ctx context.Context, addr string, err error) error {
	if err != nil {
		t.Refused.Refuse(ctx, call.Principal{Kind: call.Anonymous, Addr: addr}, audit.DockerAPI, err.Error())
	}
	return err
}
