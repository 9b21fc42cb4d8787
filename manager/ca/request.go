package ca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/id"
)

// requestedKey returns the public key of a CSR after verifying the CSR's signature.
func requestedKey(csrPEM []byte) (*ecdsa.PublicKey, error) {
	block, _ := pem.Decode(csrPEM)
	if block == nil || block.Type != "CERTIFICATE REQUEST" {
		return nil, errdefs.ErrInvalidArgument.WithMessage("certificate request is not PEM")
	}
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("certificate request: %v", err))
	}
	public, ok := csr.PublicKey.(*ecdsa.PublicKey)
	if !ok || public.Curve != elliptic.P256() {
		return nil, errdefs.ErrInvalidArgument.WithMessage(
			fmt.Sprintf("certificate request is for a %s key, it must be ECDSA P-256", csr.PublicKeyAlgorithm))
	}
	if err := csr.CheckSignature(); err != nil {
		return nil, errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("certificate request: %v", err))
	}
	return public, nil
}

// nodeIDOf derives the ID of a new node from its key, so that a join repeated after a lost response
// yields the same node. The format matches id.New.
func nodeIDOf(csrPEM []byte) (string, error) {
	public, err := requestedKey(csrPEM)
	if err != nil {
		return "", err
	}
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return "", fmt.Errorf("read key of certificate request: %w", err)
	}
	sum := sha256.Sum256(der)
	s := new(big.Int).SetBytes(sum[:16]).Text(36)
	return strings.Repeat("0", id.Length-len(s)) + s, nil
}
