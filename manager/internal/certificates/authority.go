package certificates

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/internal/validity"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	rootLifetime = 20 * 365 * 24 * time.Hour
	leafLifetime = 90 * 24 * time.Hour
	// backdate lets clients whose clocks are behind accept a new certificate.
	backdate = time.Hour
)

// newKeys generates the CA for tls=internal and the key of the ACME account.
func newKeys(clusterID string, now time.Time) *clusterpb.RouteKeys {
	keyPEM := newKey()
	key := parseKey(keyPEM)
	root := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"muster"}, CommonName: "muster routes " + clusterID},
		NotBefore: validity.Start(), NotAfter: validity.End(now, rootLifetime),
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	der := must(x509.CreateCertificate(rand.Reader, root, root, key.Public(), key))
	return &clusterpb.RouteKeys{Ca: encodeChain(der), CaKey: keyPEM, AccountKey: newKey()}
}

// issue signs a certificate for a host with the cluster's CA for routes.
func issue(keys *clusterpb.RouteKeys, host string, now time.Time) *clusterpb.Certificate {
	block, _ := pem.Decode(keys.GetCa())
	root, key := must(x509.ParseCertificate(block.Bytes)), newKey()
	leaf := &x509.Certificate{
		DNSNames: []string{host}, NotBefore: now.Add(-backdate).Truncate(time.Second), NotAfter: now.Add(leafLifetime).Truncate(time.Second),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true,
	}
	der := must(x509.CreateCertificate(rand.Reader, leaf, root, parseKey(key).Public(), parseKey(keys.GetCaKey())))
	return &clusterpb.Certificate{Pem: slices.Concat(encodeChain(der), key), NotBefore: timestamppb.New(leaf.NotBefore), NotAfter: timestamppb.New(leaf.NotAfter)}
}

// newKey returns a P-256 private key in PEM format.
func newKey() []byte {
	der := must(x509.MarshalECPrivateKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))))
	return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
}

// parseKey parses the result of newKey.
func parseKey(keyPEM []byte) *ecdsa.PrivateKey {
	block, _ := pem.Decode(keyPEM)
	return must(x509.ParseECPrivateKey(block.Bytes))
}

func encodeChain(chain ...[]byte) (out []byte) {
	for _, der := range chain {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return out
}

// must panics on an error. It is used only for keys that this package has generated and for validated hosts, so an
// error indicates a bug.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
