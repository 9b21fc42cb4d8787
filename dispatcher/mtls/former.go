package mtls

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	capb "github.com/muster/muster/proto/ca/v1"
)

// formerMessage returns the message that a node signs with its former key. The prefix provides domain separation. The
// message includes the certificate request, which binds the signature to one new key.
func formerMessage(csrPEM []byte) []byte {
	return slices.Concat([]byte("muster rejoin\x00"), csrPEM)
}

// ProveFormer proves that a certificate request comes from the holder of these credentials. A TLS handshake cannot
// prove that once the credentials have expired.
func (c *Credentials) ProveFormer(csrPEM []byte) (*capb.FormerIdentity, error) {
	key, ok := c.Certificate.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, errors.New("the node's key cannot sign")
	}
	signature, err := crypto.SignMessage(key, rand.Reader, formerMessage(csrPEM), crypto.SHA256)
	if err != nil {
		return nil, fmt.Errorf("sign with the node's key: %w", err)
	}
	return &capb.FormerIdentity{CertificatePem: marshalCertificates(trimChain(c.chain)), Signature: signature}, nil
}

// VerifyFormer verifies the proof for this request and returns the signer's identity. The
// certificate must chain to one of the PEM roots, but may have expired. A bad proof returns
// PermissionDenied.
func VerifyFormer(proof *capb.FormerIdentity, csrPEM, rootPEM []byte) (Identity, error) {
	roots, err := ParseCertificates(rootPEM)
	if err != nil {
		return Identity{}, fmt.Errorf("read root certificate: %w", err)
	}
	chain, err := ParseCertificates(proof.GetCertificatePem())
	if err == nil {
		err = verifyChain(Pool(roots...), chain, issuedAt(chain[0]), x509.ExtKeyUsageClientAuth, "")
	}
	if err == nil {
		err = chain[0].CheckSignature(x509.ECDSAWithSHA256, formerMessage(csrPEM), proof.GetSignature())
	}
	if err != nil {
		return Identity{}, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
			`the node's previous certificate is not valid for this cluster (%v); run "muster swarm leave --force" and join as a new node`, err))
	}
	return FromCertificate(chain[0])
}
