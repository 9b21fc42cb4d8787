package userkey

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
)

// prefix names the format, and lets secret scanners find a token.
const prefix = "MSTRUSR-1-"

// Token is the seed of an Ed25519 key (RFC 8032).
type Token struct{ seed [ed25519.SeedSize]byte }

// NewToken returns a random token.
func NewToken() (t Token) {
	rand.Read(t.seed[:])
	return t
}

// ParseToken parses the output of [Token.Secret]. The error is InvalidArgument and does not quote
// the input.
func ParseToken(secret string) (t Token, err error) {
	seed, err := hex.DecodeString(strings.TrimPrefix(secret, prefix))
	copy(t.seed[:], seed)
	if err != nil || t.Secret() != secret {
		return Token{}, fmt.Errorf("not a user token: want %s and %d hexadecimal digits: %w", prefix, hex.EncodedLen(len(t.seed)), errdefs.ErrInvalidArgument)
	}
	return t, nil
}

// Secret returns the token in the form that the user stores.
func (t Token) Secret() string { return prefix + hex.EncodeToString(t.seed[:]) }

// String identifies the token without revealing its secret.
func (t Token) String() string { return "token " + t.ID() }

// ID returns the credential ID of the token.
func (t Token) ID() string {
	info, _ := x509.MarshalPKIXPublicKey(t.key().Public()) // fails only for unknown types of keys
	return hash(info)
}

// Certificate returns the client certificate that proves possession of the token.
func (t Token) Certificate() (tls.Certificate, error) {
	key := t.key()
	cert, err := selfSigned(key, "token", time.Now().AddDate(1, 0, 0))
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}, nil
}

func (t Token) key() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(t.seed[:]) }
