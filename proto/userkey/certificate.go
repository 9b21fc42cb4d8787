// Package userkey implements the two forms of a user's private key: a token, and a client certificate with its key
// file. The client generates the key in either form, and proves possession of the key in the TLS handshake. The
// cluster stores only the hash of the public key, which is the credential ID.
//
// The certificates are self-signed, and only their public key is trusted. They therefore survive a
// rotation of the cluster's root CA and can never be accepted as node certificates.
package userkey

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
)

// unit is the organizational unit that marks a certificate for lookup as a user credential.
const unit = "muster-user"

// IsUser reports whether a certificate claims to be a user's. Anyone can create such a certificate.
func IsUser(cert *x509.Certificate) bool {
	return slices.Equal(cert.Subject.OrganizationalUnit, []string{unit})
}

// ID returns the credential ID of a certificate.
func ID(cert *x509.Certificate) string { return hash(cert.RawSubjectPublicKeyInfo) }

// IsID reports whether s has the form of a credential's id.
func IsID(s string) bool {
	return len(s) == hex.EncodedLen(sha256.Size) && strings.Trim(s, "0123456789abcdef") == ""
}

func hash(publicKeyInfo []byte) string {
	sum := sha256.Sum256(publicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// NewCertificate generates a key and its certificate. name and notAfter are informational only.
func NewCertificate(name string, notAfter time.Time) (certPEM, keyPEM []byte, id string, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, "", fmt.Errorf("generate private key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, "", fmt.Errorf("encode private key: %w", err)
	}
	cert, err := selfSigned(key, name, notAfter)
	if err != nil {
		return nil, nil, "", err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), ID(cert), nil
}

// ParseCertificate parses a user's PEM certificate. Errors are InvalidArgument.
func ParseCertificate(certPEM []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(certPEM)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, fmt.Errorf("want a certificate in PEM format: %w", errdefs.ErrInvalidArgument)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, errdefs.ErrInvalidArgument)
	}
	if !IsUser(cert) {
		return nil, fmt.Errorf("certificate of %.100q: a user certificate must have the subject OU=%s: %w", cert.Subject, unit, errdefs.ErrInvalidArgument)
	}
	return cert, nil
}

func selfSigned(key crypto.Signer, name string, notAfter time.Time) (*x509.Certificate, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: name, OrganizationalUnit: []string{unit}},
		NotBefore: time.Now(), NotAfter: notAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}
