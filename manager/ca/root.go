package ca

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1" //nolint:gosec // see NewRoot
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"time"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/manager/internal/validity"
	"github.com/muster/muster/proto/id"
)

const (
	// rootLifetime is the lifetime of a generated root. minRootLifetime is the minimum remaining lifetime of
	// a user-supplied root. Both match Docker Swarm.
	rootLifetime    = 20 * minRootLifetime
	minRootLifetime = 365 * 24 * time.Hour
	// maxRootSize limits the DER size of a root in bytes, because every node reports the roots that
	// it trusts.
	maxRootSize = 4 << 10
	minRSABits  = 2048
)

// NewRoot creates a PEM root certificate and private key for a cluster.
func NewRoot(clusterID string) (certPEM, keyPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate root key: %w", err)
	}
	point, err := key.PublicKey.Bytes()
	if err != nil {
		return nil, nil, fmt.Errorf("generate root key: %w", err)
	}
	// cfssl uses this key ID when it cross-signs (RFC 5280, 4.2.1.2); Go would use a different one. The IDs must
	// match: OpenSSL builds a chain only if the issuer's key ID equals the authority key ID in the leaf certificate.
	keyID := sha1.Sum(point) //nolint:gosec // only an identifier, not security-sensitive
	template := &x509.Certificate{
		// Each root has a unique subject. Otherwise some TLS libraries would mistake a cross-signed
		// certificate for a self-signed one.
		Subject:               pkix.Name{CommonName: "muster-ca-" + id.New(), Organization: []string{clusterID}},
		SubjectKeyId:          keyID[:],
		NotBefore:             validity.Start(),
		NotAfter:              validity.End(time.Now(), rootLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, nil, fmt.Errorf("create root certificate: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("generate root key: %w", err)
	}
	return encodeCertificate(cert), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// root is a root certificate.
type root struct {
	cert *x509.Certificate
	// pem is the canonical encoding, by which roots are compared.
	pem []byte
	// key is nil if only external CAs have the root's private key.
	key crypto.PrivateKey
}

// parseRoot parses a PEM certificate and its key. The key may be empty.
func parseRoot(certPEM, keyPEM []byte) (root, error) {
	certs, err := mtls.ParseCertificates(certPEM)
	if err != nil {
		return root{}, errtext.Invalidf("root certificate: %v", err)
	}
	if len(certs) > 1 {
		return root{}, errtext.Invalidf("root certificate: there are %d certificates; provide only the root", len(certs))
	}
	r := root{cert: certs[0], pem: encodeCertificate(certs[0].Raw)}
	if len(keyPEM) > 0 {
		pair, err := tls.X509KeyPair(r.pem, keyPEM)
		if err != nil {
			return root{}, errtext.Invalidf("root key: it must match the certificate, in PEM and without a passphrase (%v)", err)
		}
		r.key = pair.PrivateKey
	}
	return r, nil
}

// check rejects a certificate that cannot become the root of a cluster.
func (r root) check(now time.Time) error {
	c := r.cert
	var problem string
	switch public, isRSA := c.PublicKey.(*rsa.PublicKey); {
	case len(c.Raw) > maxRootSize:
		return errtext.Invalidf("root certificate has %d bytes: the limit is %d", len(c.Raw), maxRootSize)
	case !c.IsCA:
		problem = "is not a CA certificate: it needs the basic constraint CA:TRUE"
	case isRSA && public.N.BitLen() < minRSABits:
		problem = fmt.Sprintf("has an RSA key of %d bits: the minimum is %d", public.N.BitLen(), minRSABits)
	case !mtls.SelfSigned(c):
		problem = "must be self-signed, with SHA-256 or stronger; an intermediate CA cannot be the root"
	case c.MaxPathLenZero:
		problem = "has a path length of 0, so it could never cross-sign its successor: allow at least 1"
	case now.Before(c.NotBefore):
		problem = "is not valid before " + c.NotBefore.UTC().Format(time.RFC3339)
	case c.NotAfter.Before(now.Add(minRootLifetime)):
		problem = fmt.Sprintf("expires on %s: it must be valid for at least another year", c.NotAfter.UTC().Format(time.DateOnly))
	default:
		return nil
	}
	return errtext.Invalidf("root certificate %q %s", c.Subject, problem)
}

// sign issues a PEM certificate for the template and its public key. The certificate does not
// outlive the root.
func (r root) sign(template *x509.Certificate) ([]byte, error) {
	if r.key == nil {
		return nil, errtext.Invalidf("the managers have no key for the root %q: provide its key, or an external CA that signs with it", r.cert.Subject)
	}
	if r.cert.NotAfter.Before(template.NotAfter) {
		template.NotAfter = r.cert.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, template, r.cert, template.PublicKey, r.key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate %q: %w", template.Subject, err)
	}
	return encodeCertificate(der), nil
}

// verify checks the chain against this root alone, for both client and server authentication.
func (r root) verify(chain []*x509.Certificate) error {
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		opts := x509.VerifyOptions{Roots: mtls.Pool(r.cert), Intermediates: mtls.Pool(chain[1:]...), KeyUsages: []x509.ExtKeyUsage{usage}}
		if _, err := chain[0].Verify(opts); err != nil {
			return err
		}
	}
	return nil
}

// sameIssuer reports whether two roots are interchangeable: each verifies the certificates that the
// other signs.
func (r root) sameIssuer(other root) bool {
	return bytes.Equal(r.cert.RawSubject, other.cert.RawSubject) &&
		bytes.Equal(r.cert.RawSubjectPublicKeyInfo, other.cert.RawSubjectPublicKeyInfo)
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
