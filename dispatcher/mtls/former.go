package mtls

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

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

// RequestReplacement requests a certificate from the manager at addr, for credentials that are not valid yet because
// their issuer's clock was ahead. No TLS handshake accepts them, so the request contains the proof of their key.
func (c *Credentials) RequestReplacement(ctx context.Context, addr string, csrPEM []byte, opts ...grpc.DialOption) (*capb.IssueNodeCertificateResponse, error) {
	proof, err := c.ProveFormer(csrPEM)
	if err != nil {
		return nil, err
	}
	cc, err := dialJoin(addr, &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{"h2"},
		InsecureSkipVerify: true, //nolint:gosec // see ClientTLS
		VerifyConnection:   func(cs tls.ConnectionState) error { return verifyServer(c, AnyManager(), cs) },
	}, opts)
	if err != nil {
		return nil, err
	}
	defer func() { _ = cc.Close() }()
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	return capb.NewCAServiceClient(cc).IssueNodeCertificate(ctx, &capb.IssueNodeCertificateRequest{CsrPem: csrPEM, Former: proof})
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
