package tokens

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rootca"
	"github.com/muster/muster/raftstore/state"
)

// keyOverlap is how long the tokens of a replaced key stay valid, so that applications can read their new ones.
const keyOverlap = time.Hour

func rootDigest(st *state.State) []byte { return rootca.Digest(rootca.Signing(st.Cluster())) }

// needsKey reports whether the cluster has no key, or has changed its root CA since the key's creation.
func needsKey(st *state.State) bool {
	return !bytes.Equal(st.Secrets().GetTokenKeys().GetRootDigest(), rootDigest(st))
}

func nextKeys(st *state.State, now time.Time) (*clusterpb.TokenKeys, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalECPrivateKey(key)
	return &clusterpb.TokenKeys{
		Current: der, RootDigest: rootDigest(st),
		Previous: st.Secrets().GetTokenKeys().GetCurrent(), PreviousUntil: timestamppb.New(now.Add(keyOverlap)),
	}, err
}

func sign(c claims, keys *clusterpb.TokenKeys) (string, error) {
	key, err := x509.ParseECPrivateKey(keys.GetCurrent())
	if err != nil {
		return "", fmt.Errorf("read the key for tokens: %w", err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		return "", err
	}
	// The library encodes a single audience as a string, but readers of Kubernetes' tokens expect a list.
	audiences := struct {
		List []string `json:"aud"`
	}{c.Audience}
	return jwt.Signed(signer).Claims(c).Claims(audiences).Serialize()
}

func isSigned(token *jwt.JSONWebToken, keys *clusterpb.TokenKeys, now time.Time) bool {
	signedWith := func(der []byte) bool {
		key, err := x509.ParseECPrivateKey(der)
		return err == nil && token.Claims(&key.PublicKey) == nil
	}
	return signedWith(keys.GetCurrent()) || now.Before(keys.GetPreviousUntil().AsTime()) && signedWith(keys.GetPrevious())
}
