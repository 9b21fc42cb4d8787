package mtls

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
)

// Credentials are a node's identity and the means to prove it. They are immutable; a renewal
// creates new ones.
type Credentials struct {
	Identity Identity
	// Certificate is the private key and the chain presented to peers, with Leaf set.
	Certificate tls.Certificate
	// RootPEM holds the root certificates that peers are verified against;
	// more than one only while the root is being rotated.
	RootPEM []byte

	chain    []*x509.Certificate
	roots    *x509.CertPool
	verified *verifiedCache
}

// Holder gives every part of the daemon the node's current credentials. The
// zero value holds none.
type Holder struct {
	current atomic.Pointer[Credentials]

	mu      sync.Mutex
	renewed chan struct{}
}

// Current returns the credentials to use now, nil before the node has any.
func (h *Holder) Current() *Credentials { return h.current.Load() }

// Set replaces the credentials; connections made from now on use them.
func (h *Holder) Set(c *Credentials) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.current.Store(c)
	if h.renewed != nil {
		close(h.renewed)
		h.renewed = nil
	}
}

// Renewed returns a channel that is closed the next time the credentials are replaced.
func (h *Holder) Renewed() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.renewed == nil {
		h.renewed = make(chan struct{})
	}
	return h.renewed
}

// NewCredentials combines a key, the PEM chain issued for it (leaf first) and the PEM roots. It
// fails unless they match. It does not check the current time; see [Credentials.Check].
func NewCredentials(key crypto.Signer, chainPEM, rootPEM []byte) (*Credentials, error) {
	chain, err := ParseCertificates(chainPEM)
	if err != nil {
		return nil, fmt.Errorf("read certificate: %w", err)
	}
	roots, err := ParseCertificates(rootPEM)
	if err != nil {
		return nil, fmt.Errorf("read root certificate: %w", err)
	}
	return newCredentials(key, chain, roots)
}

func newCredentials(key crypto.Signer, chain, roots []*x509.Certificate) (*Credentials, error) {
	if len(chain) == 0 || len(roots) == 0 {
		return nil, errors.New("a node certificate and a root certificate are required")
	}
	leaf := chain[0]
	public, ok := leaf.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	if !ok || !public.Equal(key.Public()) {
		return nil, errors.New("the certificate does not match the private key")
	}
	id, err := FromCertificate(leaf)
	if err != nil {
		return nil, err
	}
	c := &Credentials{
		Identity:    id,
		Certificate: tls.Certificate{PrivateKey: key, Leaf: leaf},
		RootPEM:     marshalCertificates(roots),
		chain:       chain,
		roots:       Pool(roots...),
		verified:    new(verifiedCache),
	}
	for _, cert := range chain {
		c.Certificate.Certificate = append(c.Certificate.Certificate, cert.Raw)
	}
	// Verify the chain as of its issue time, so that an expired certificate still loads and can be
	// reported as expired.
	if err := verifyChain(c.roots, chain, issuedAt(leaf), x509.ExtKeyUsageAny, ""); err != nil {
		return nil, fmt.Errorf("the certificate of node %s is not signed by the accompanying root certificate: %w", id.NodeID, err)
	}
	return c, nil
}

// Check returns a one-line error if the certificate is not valid at now.
func (c *Credentials) Check(now time.Time) error { return checkTime(c.Certificate.Leaf, now) }

// NotAfter is when the certificate expires.
func (c *Credentials) NotAfter() time.Time { return c.Certificate.Leaf.NotAfter }

// verifyPeer verifies a peer's chain and returns its identity. If name is not empty, it must be one
// of the certificate's names.
func (c *Credentials) verifyPeer(chain []*x509.Certificate, usage x509.ExtKeyUsage, name string) (Identity, error) {
	id, err := FromCertificate(chain[0])
	if err != nil {
		return Identity{}, err
	}
	if id.ClusterID != c.Identity.ClusterID {
		return Identity{}, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
			"node %s belongs to another cluster (%s, this is %s)", id.NodeID, id.ClusterID, c.Identity.ClusterID))
	}
	now := time.Now()
	if err := checkTime(chain[0], now); err != nil {
		return Identity{}, err
	}
	if err := verifyChain(c.roots, chain, now, usage, name); err != nil {
		return Identity{}, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
			"certificate of node %s is not valid for cluster %s: %v", id.NodeID, c.Identity.ClusterID, err))
	}
	if usage == x509.ExtKeyUsageClientAuth {
		c.verified.add(chain[0])
	}
	return id, nil
}

// issuedAt returns a time at which a certificate and its issuers were all valid. That time is normally a minute after
// the certificate was issued. It is somewhat later if an external CA backdated the certificate by less than [Backdate].
func issuedAt(cert *x509.Certificate) time.Time {
	return cert.NotBefore.Add(min(Backdate+time.Minute, cert.NotAfter.Sub(cert.NotBefore)))
}

// trimChain returns the leaf and one cross-signed root. That is enough, because no node is more than one CA rotation
// behind. Trimming keeps an unauthenticated client from making a node verify a long chain.
func trimChain(chain []*x509.Certificate) []*x509.Certificate { return chain[:min(len(chain), 2)] }

func verifyChain(roots *x509.CertPool, chain []*x509.Certificate, now time.Time, usage x509.ExtKeyUsage, name string) error {
	if usage == x509.ExtKeyUsageClientAuth {
		chain = trimChain(chain)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots:         roots,
		Intermediates: Pool(chain[1:]...),
		CurrentTime:   now,
		DNSName:       name,
		KeyUsages:     []x509.ExtKeyUsage{usage},
	})
	return err
}

// Pool returns a pool of CA certificates. Verification ignores their NotBefore, which is in the future if the issuer's
// clock was ahead. The leaf's own validity still applies.
func Pool(certs ...*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		undated := *cert
		undated.NotBefore = time.Time{}
		pool.AddCert(&undated)
	}
	return pool
}

// SelfSigned reports whether a certificate is a root.
func SelfSigned(cert *x509.Certificate) bool {
	return bytes.Equal(cert.RawIssuer, cert.RawSubject) && cert.CheckSignatureFrom(cert) == nil
}

// ParseCertificates reads PEM that holds one or more certificates and no other block.
func ParseCertificates(data []byte) (certs []*x509.Certificate, err error) {
	for {
		var block *pem.Block
		if block, data = pem.Decode(data); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("unexpected PEM block %q: only certificates are allowed", block.Type)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, cert)
	}
	if len(bytes.TrimSpace(data)) > 0 || len(certs) == 0 {
		return nil, errors.New("not PEM, or truncated")
	}
	return certs, nil
}

func marshalCertificates(certs []*x509.Certificate) []byte {
	var b bytes.Buffer
	for _, cert := range certs {
		// Writing to memory does not fail.
		_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})
	}
	return b.Bytes()
}
