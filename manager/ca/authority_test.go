package ca

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/dispatcher/mtls"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
)

const (
	worker  = clusterpb.NodeRole_NODE_ROLE_WORKER
	manager = clusterpb.NodeRole_NODE_ROLE_MANAGER
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newRoot(t testing.TB) (cert, key []byte) {
	t.Helper()
	cert, key, err := NewRoot("c1")
	if err != nil {
		t.Fatal(err)
	}
	return cert, key
}

func newAuthority(t testing.TB) Authority {
	t.Helper()
	cert, key := newRoot(t)
	return AuthorityOf(&clusterpb.Cluster{Id: "c1", RootCa: cert, Spec: &clusterpb.ClusterSpec{}}, &clusterpb.ClusterSecrets{RootCaKey: key})
}

func TestRoot(t *testing.T) {
	s := must(parseRoot(newRoot(t)))
	if s.cert.Subject.Organization[0] != "c1" || !s.cert.IsCA || s.cert.CheckSignatureFrom(s.cert) != nil {
		t.Errorf("root %v is not a self-signed CA of c1", s.cert.Subject)
	}
	if lifetime := time.Until(s.cert.NotAfter); lifetime < 19*365*24*time.Hour {
		t.Errorf("root lives %v", lifetime)
	}
}

func TestSign(t *testing.T) {
	s := newAuthority(t)
	tests := map[string]struct {
		role   clusterpb.NodeRole
		expiry time.Duration
		want   time.Duration
		names  []string
	}{
		"default":   {worker, 0, 2160 * time.Hour, []string{"n1", "muster-worker", "muster-node"}},
		"given":     {manager, 48 * time.Hour, 48 * time.Hour, []string{"n1", "muster-manager", "muster-node"}},
		"too short": {worker, time.Second, time.Hour, []string{"n1", "muster-worker", "muster-node"}},
		"too long":  {worker, 100 * 365 * 24 * time.Hour, rootLifetime, []string{"n1", "muster-worker", "muster-node"}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s.cluster.Spec.CertExpiry = nil
			if tt.expiry != 0 {
				s.cluster.Spec.CertExpiry = durationpb.New(tt.expiry)
			}
			c, err := s.Issue(t.Context(), "n1", tt.role)
			if err != nil {
				t.Fatal(err)
			}
			if want := (mtls.Identity{NodeID: "n1", ClusterID: "c1", Role: tt.role}); c.Identity != want {
				t.Errorf("identity %+v, want %+v", c.Identity, want)
			}
			leaf := c.Certificate.Leaf
			if diff := time.Until(leaf.NotAfter) - tt.want; diff.Abs() > time.Minute {
				t.Errorf("valid for %v, want %v", time.Until(leaf.NotAfter), tt.want)
			}
			if back := time.Since(leaf.NotBefore) - time.Hour; back.Abs() > time.Minute {
				t.Errorf("back-dated by %v, want an hour", time.Since(leaf.NotBefore))
			}
			if diff := cmp.Diff(tt.names, leaf.DNSNames); diff != "" {
				t.Error(diff)
			}
			if leaf.IsCA {
				t.Error("a node's certificate can sign others")
			}
		})
	}
}

// TestSignUsesOnlyTheCSRKey checks that only a CSR's public key is used. Its subject and
// names are ignored.
func TestSignUsesOnlyTheCSRKey(t *testing.T) {
	key, _, err := mtls.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		Subject:  pkix.Name{CommonName: "root", OrganizationalUnit: []string{"muster-manager"}},
		DNSNames: []string{"muster-manager"},
	}, key)
	if err != nil {
		t.Fatal(err)
	}
	s := newAuthority(t)
	cert, err := s.Sign(t.Context(), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), "n1", worker)
	if err != nil {
		t.Fatal(err)
	}
	c, err := mtls.NewCredentials(key, cert, s.cluster.GetRootCa())
	if err != nil {
		t.Fatal(err)
	}
	if c.Identity.NodeID != "n1" || c.Identity.Role != worker || c.Certificate.Leaf.VerifyHostname("muster-manager") == nil {
		t.Errorf("the certificate has identity %+v and names %v, want the values in the request ignored", c.Identity, c.Certificate.Leaf.DNSNames)
	}
}

func TestBadRequests(t *testing.T) {
	_, good, err := mtls.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(good)
	forged := append([]byte(nil), block.Bytes...)
	forged[len(forged)-1] ^= 1
	_, other, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	edwards, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, other)
	if err != nil {
		t.Fatal(err)
	}
	request := func(der []byte) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
	}
	tests := map[string]struct {
		csr  []byte
		want string
	}{
		"nothing":        {nil, "not PEM"},
		"text":           {[]byte("hello"), "not PEM"},
		"wrong PEM type": {pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: block.Bytes}), "not PEM"},
		"cut":            {request(block.Bytes[:40]), "certificate request"},
		"forged":         {request(forged), "certificate request"},
		"wrong key type": {request(edwards), "Ed25519 key, it must be ECDSA P-256"},
	}
	s := newAuthority(t)
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := s.Sign(t.Context(), tt.csr, "n1", worker)
			if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("Sign = %v, want invalid argument with %q", err, tt.want)
			}
		})
	}
}

func TestNodeIDIsDerivedFromKey(t *testing.T) {
	seen := make(map[string]bool)
	for range 10 {
		_, csr, err := mtls.NewRequest()
		if err != nil {
			t.Fatal(err)
		}
		a, errA := nodeIDOf(csr)
		b, errB := nodeIDOf(csr)
		if errA != nil || errB != nil || a != b || !id.Valid(a) || seen[a] {
			t.Errorf("ids %q and %q, %v, %v", a, b, errA, errB)
		}
		seen[a] = true
	}
}

func TestRootPairsAreChecked(t *testing.T) {
	cert, key, err := NewRoot("c1")
	if err != nil {
		t.Fatal(err)
	}
	_, otherKey, err := NewRoot("c1")
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]struct {
		cert, key []byte
		want      string
	}{
		"swapped":        {key, cert, "only certificates are allowed"},
		"no key":         {cert, []byte("key"), "in PEM"},
		"mismatched key": {cert, otherKey, "does not match"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if _, err := parseRoot(tt.cert, tt.key); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("parseRoot = %v, want %q", err, tt.want)
			}
		})
	}
}
