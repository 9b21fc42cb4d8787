package fleet

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"sync/atomic"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// Dialer opens connections.
type Dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// RoundRobin returns a dialer for which every host name resolves to the given nodes in turn.
func RoundRobin(from *nodes.Namespace, to ...*nodes.Node) Dialer {
	var turn atomic.Uint32
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		return from.Dial(ctx, network, net.JoinHostPort(to[int(turn.Add(1))%len(to)].Addr.String(), port))
	}
}

// TLS returns a dialer that also performs a TLS handshake, and verifies the server's certificate for the host name.
func (d Dialer) TLS(roots *x509.CertPool) Dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := d(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		name, _, _ := net.SplitHostPort(addr) // cannot fail, because the dialer has already parsed addr
		secure := tls.Client(conn, &tls.Config{ServerName: name, RootCAs: roots, MinVersion: tls.VersionTLS13})
		if err := secure.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, err
		}
		return secure, nil
	}
}

// SelfSigned returns a certificate for a host name or address followed by its key, as PEM. It adds the certificate to
// roots.
func SelfSigned(name string, roots *x509.CertPool) ([]byte, error) {
	pair, err := SelfSignedBetween(name, time.Now().Add(-time.Minute), time.Now().Add(24*time.Hour))
	roots.AppendCertsFromPEM(pair)
	return pair, err
}

// SelfSignedBetween returns a certificate with the given validity period and its key, in PEM.
func SelfSignedBetween(name string, notBefore, notAfter time.Time) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{DNSNames: []string{name}, NotBefore: notBefore, NotAfter: notAfter}
	if ip := net.ParseIP(name); ip != nil {
		template.DNSNames, template.IPAddresses = nil, []net.IP{ip}
	}
	template.Subject.CommonName = rand.Text()
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return append(certificate, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...), err
}
