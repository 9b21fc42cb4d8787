package server

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// challengePath is the prefix of an HTTP-01 challenge (RFC 8555, 8.3).
	challengePath = "/.well-known/acme-challenge/"
	// challengeProtocol is the ALPN protocol of a TLS-ALPN-01 challenge (RFC 8737).
	challengeProtocol = "acme-tls/1"
)

var errNoChallenge = errors.New("no ACME challenge is pending for this server name")

func (h *handler) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1", challengeProtocol},
		GetConfigForClient: h.divert, GetCertificate: h.certificate,
	}
}

// certificate returns the certificate for a handshake. If there is none, crypto/tls sends the alert "unrecognized name".
// A client without a server name, such as a load balancer, gets a self-signed certificate instead.
func (h *handler) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	t, name := h.table.Load(), hostName(hello.ServerName)
	if slices.Equal(hello.SupportedProtos, []string{challengeProtocol}) {
		if of := t.hosts.Get(name); of != nil && len(of.challenges) > 0 {
			return challengeCertificate(name, of.challenges[slices.Min(slices.Collect(maps.Keys(of.challenges)))])
		}
		return nil, errNoChallenge
	}
	for of := range t.matching(name) {
		if of.certificate != nil {
			c, err := of.certificate()
			if err != nil {
				h.log.Debug("cannot use a certificate", "host", truncate(name), "err", err)
			}
			return c, err
		}
	}
	if name == "" {
		return h.nameless()
	}
	return nil, nil //nolint:nilnil // see above
}

// httpChallenge returns the response to an HTTP-01 challenge, or "" if the path is not a pending challenge. Requests
// for other challenge tokens go to the service, which may order certificates itself.
func (t *table) httpChallenge(name, path string) string {
	if token, ok := strings.CutPrefix(path, challengePath); ok {
		if h := t.hosts.Get(name); h != nil {
			return h.challenges[token]
		}
	}
	return ""
}

// challengeCertificate returns the self-signed certificate that proves a key authorization in a TLS-ALPN-01 challenge.
func challengeCertificate(name, authorization string) (*tls.Certificate, error) {
	digest := sha256.Sum256([]byte(authorization))
	proof, err := asn1.Marshal(digest[:])
	if err != nil {
		return nil, err
	}
	acmeIdentifier := asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 31}
	return selfSigned(&x509.Certificate{
		DNSNames: []string{name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		ExtraExtensions: []pkix.Extension{{Id: acmeIdentifier, Critical: true, Value: proof}},
	})
}

func namelessCertificate() (*tls.Certificate, error) {
	return selfSigned(&x509.Certificate{Subject: pkix.Name{CommonName: "muster"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(10, 0, 0)})
}

func selfSigned(template *x509.Certificate) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
