package dashboard

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/internal/textfile"
)

const (
	// selfSignedLifetime is below 825 days, the longest lifetime that Apple's systems accept.
	selfSignedLifetime = 800 * 24 * time.Hour
	reloadInterval     = time.Minute
)

// certificate is a key pair in files, which may be renewed while it is in use.
type certificate struct {
	certFile, keyFile string

	mu     sync.Mutex
	pair   *tls.Certificate
	loaded time.Time
}

func loadCertificate(certFile, keyFile string) (*certificate, error) {
	pair, err := textfile.KeyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	return &certificate{certFile: certFile, keyFile: keyFile, pair: &pair, loaded: time.Now()}, nil
}

// current returns the last key pair that loaded successfully, because a renewal may be partially
// written.
func (c *certificate) current() *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.loaded) >= reloadInterval {
		c.loaded = time.Now()
		if pair, err := textfile.KeyPair(c.certFile, c.keyFile); err == nil {
			c.pair = &pair
		}
	}
	return c.pair
}

func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current(), nil }

func (c *certificate) leaf() *x509.Certificate { return c.current().Leaf }

// name returns the certificate's first DNS name that is not a wildcard, or "".
func (c *certificate) name() string {
	for _, name := range c.leaf().DNSNames {
		if !strings.HasPrefix(name, "*") {
			return name
		}
	}
	return ""
}

// selfSigned loads the self-signed certificate from the given file. It reuses that certificate, so that a browser's
// security exception stays valid across restarts. It generates a new certificate only if the stored one cannot be
// loaded, is for another hostname, is not valid yet, or is past half of its lifetime.
func selfSigned(file, hostname string) (*certificate, error) {
	c, err := loadCertificate(file, file)
	if err == nil && c.name() == hostname && time.Now().After(c.leaf().NotBefore) && time.Until(c.leaf().NotAfter) > selfSignedLifetime/2 {
		return c, nil
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	fields := &x509.Certificate{
		Subject: pkix.Name{CommonName: "muster dashboard"}, DNSNames: []string{hostname},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(selfSignedLifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	certDER, err := x509.CreateCertificate(rand.Reader, fields, fields, key.Public(), key)
	if err != nil {
		return nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	both := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
	if err := os.WriteFile(file, both, 0o600); err != nil {
		return nil, err
	}
	return loadCertificate(file, file)
}
