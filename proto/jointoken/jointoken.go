// Package jointoken creates and parses join tokens, MSTR-1-<digest>-<secret>.
//
// The digest pins the cluster's root certificate, so that a new node trusts only the intended
// cluster. The secret authorizes the node to join and determines its role. The format is Docker
// Swarm's with another prefix.
package jointoken

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/withheld"
)

const (
	prefix       = "MSTR-1-"
	dockerPrefix = "SWMTKN-"
	digits       = "0123456789abcdefghijklmnopqrstuvwxyz"

	// The lengths in base 36 of the 256-bit digest and the 128-bit secret.
	digestLength = 50
	secretLength = 25
)

// Token is a parsed join token.
type Token struct {
	// Digest of the root certificate, see [Digest].
	Digest string
	// Secret identifies the role that the token grants.
	Secret string
}

// String returns the token as users see it.
func (t Token) String() string { return prefix + t.Digest + "-" + t.Secret }

// Pins reports whether the token was created for the cluster with this root.
func (t Token) Pins(rootPEM []byte) bool {
	d, err := Digest(rootPEM)
	return err == nil && Equal(d, t.Digest)
}

// Make returns the token that pins the root certificate and carries secret.
func Make(rootPEM []byte, secret string) (string, error) {
	d, err := Digest(rootPEM)
	if err != nil {
		return "", fmt.Errorf("generate join token: %w", err)
	}
	if err := checkPart("secret", secret, secretLength); err != nil {
		return "", fmt.Errorf("generate join token: %w", err)
	}
	return Token{Digest: d, Secret: secret}.String(), nil
}

// NewSecret returns a random secret of 128 bits.
func NewSecret() string {
	var b [16]byte
	// crypto/rand.Read never fails since Go 1.24.
	_, _ = rand.Read(b[:])
	return base36(b[:], secretLength)
}

// Digest returns the SHA-256 of the first certificate in rootPEM, in base 36. It hashes the decoded
// certificate, not its PEM text, so line endings do not matter.
func Digest(rootPEM []byte) (string, error) {
	block, _ := pem.Decode(rootPEM)
	if block == nil || block.Type != "CERTIFICATE" {
		return "", errors.New("root certificate is not PEM")
	}
	if _, err := x509.ParseCertificate(block.Bytes); err != nil {
		return "", fmt.Errorf("read root certificate: %w", err)
	}
	sum := sha256.Sum256(block.Bytes)
	return base36(sum[:], digestLength), nil
}

// Equal compares secrets in constant time. An empty secret never matches, so a cluster without a secret rejects all
// joins.
func Equal(a, b string) bool {
	return a != "" && subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1
}

// Parse parses a token. Its errors are of kind InvalidArgument and describe the problem without
// quoting the secret.
func Parse(s string) (Token, error) {
	s = strings.TrimSpace(s)
	const hint = `"muster swarm join-token" on a manager prints one`
	switch {
	case s == "":
		return Token{}, errdefs.ErrInvalidArgument.WithMessage("join token is empty; " + hint)
	case s == withheld.JoinToken:
		return Token{}, errdefs.ErrInvalidArgument.WithMessage(
			`join token is a placeholder, because reading a token needs the role admin; run "muster swarm join-token" as an admin`)
	case strings.HasPrefix(s, dockerPrefix):
		return Token{}, errdefs.ErrInvalidArgument.WithMessage(
			"join token is for Docker Swarm (" + dockerPrefix + "…), not for a muster cluster; " + hint)
	case !strings.HasPrefix(s, prefix):
		return Token{}, errdefs.ErrInvalidArgument.WithMessage(
			fmt.Sprintf("join token starts with %.7q, it must start with %q; %s", s, prefix, hint))
	}
	digest, secret, _ := strings.Cut(strings.TrimPrefix(s, prefix), "-")
	if err := checkPart("digest", digest, digestLength); err != nil {
		return Token{}, err
	}
	if err := checkPart("secret", secret, secretLength); err != nil {
		return Token{}, err
	}
	return Token{Digest: digest, Secret: secret}, nil
}

// checkPart validates one part of a token. Its errors name the part but never quote it.
func checkPart(name, s string, length int) error {
	if i := strings.IndexFunc(s, func(r rune) bool { return !strings.ContainsRune(digits, r) }); i >= 0 {
		return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(
			"join token has an invalid character at position %d of its %s; only 0-9 and a-z are allowed", i+1, name))
	}
	if len(s) < length {
		return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(
			"join token is truncated: its %s has %d of %d characters; copy the entire token", name, len(s), length))
	}
	if len(s) > length {
		return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(
			"join token is too long: its %s has %d characters instead of %d", name, len(s), length))
	}
	return nil
}

// base36 writes b as a number in base 36, padded with zeros on the left.
func base36(b []byte, length int) string {
	s := new(big.Int).SetBytes(b).Text(36)
	return strings.Repeat("0", length-len(s)) + s
}
