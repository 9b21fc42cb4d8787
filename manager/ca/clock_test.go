package ca_test

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/manager/ca"
	capb "github.com/muster/muster/proto/ca/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestRootOutlastsAWrongClock uses the fake clock, which is decades behind the real one.
func TestRootOutlastsAWrongClock(t *testing.T) {
	create := func(t *testing.T) (ca.Authority, *x509.Certificate) {
		t.Helper()
		cert, key, err := ca.NewRoot("c1")
		roots, parseErr := mtls.ParseCertificates(cert)
		if err := errors.Join(err, parseErr); err != nil {
			t.Fatal(err)
		}
		return ca.AuthorityOf(&clusterpb.Cluster{Id: "c1", RootCa: cert}, &clusterpb.ClusterSecrets{RootCaKey: key}), roots[0]
	}
	use := func(t *testing.T, a ca.Authority, root *x509.Certificate) {
		t.Helper()
		if now := time.Now(); now.Before(root.NotBefore) || now.After(root.NotAfter) {
			t.Errorf("the root is valid from %s to %s", root.NotBefore, root.NotAfter)
		}
		_, err := a.Issue(t.Context(), "m1", manager)
		_, rotateErr := a.Rotate(t.Context(), nil, nil, nil)
		if err := errors.Join(err, rotateErr); err != nil {
			t.Error(err)
		}
	}
	a, root := create(t)
	synctest.Test(t, func(t *testing.T) {
		use(t, a, root)
		a, root = create(t)
	})
	use(t, a, root)
}

// issueAt returns credentials of worker w1 from an issuer whose clock is off. The root in them has the same skew, as
// one that an earlier release created.
func issueAt(t *testing.T, s *state, skew time.Duration) *mtls.Credentials {
	t.Helper()
	pair, err := tls.X509KeyPair(s.cluster.GetRootCa(), s.secrets.GetRootCaKey())
	key, _, keyErr := mtls.NewRequest()
	if err := errors.Join(err, keyErr); err != nil {
		t.Fatal(err)
	}
	sign := func(template *x509.Certificate) []byte {
		template.NotBefore = time.Now().Add(skew)
		der, err := x509.CreateCertificate(rand.Reader, template, pair.Leaf, template.PublicKey, pair.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	}
	subject := mtls.Identity{NodeID: "w1", ClusterID: "c1", Role: worker}.Subject()
	leaf := sign(&x509.Certificate{PublicKey: key.Public(), Subject: subject, NotAfter: time.Now().Add(skew + 24*time.Hour)})
	c, err := mtls.NewCredentials(key, leaf, sign(pair.Leaf))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCertificateFromTheFutureIsReplaced(t *testing.T) {
	const year = 365 * 24 * time.Hour
	s, addr := serve(t)
	key, csr, err := mtls.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	future, expired := issueAt(t, s, year), issueAt(t, s, -year)
	if _, err := future.RequestReplacement(t.Context(), addr, csr); !errdefs.IsPermissionDenied(err) {
		t.Errorf("for a node that is not a member: %v", err)
	}
	s.set(func() { s.nodes["w1"] = worker })
	if _, err := expired.RequestReplacement(t.Context(), addr, csr); !errdefs.IsPermissionDenied(err) {
		t.Errorf("for an expired certificate: %v", err)
	}
	testBadProofs(t, s, future)
	resp, err := future.RequestReplacement(t.Context(), addr, csr)
	if err != nil {
		t.Fatal(err)
	}
	if next, err := mtls.Accept(key, resp); err != nil || next.Identity != future.Identity || next.NotAfter().Before(future.NotAfter()) {
		t.Errorf("the replacement is unusable, or expires too early: %v", err)
	}
}

func testBadProofs(t *testing.T, s *state, future *mtls.Credentials) {
	t.Helper()
	_, csr, csrErr := mtls.NewRequest()
	_, otherCSR, otherErr := mtls.NewRequest()
	proof, err := future.ProveFormer(csr)
	otherCluster, _ := serve(t)
	foreign, foreignErr := issueAt(t, otherCluster, 48*time.Hour).ProveFormer(csr)
	if err := errors.Join(csrErr, otherErr, err, foreignErr); err != nil {
		t.Fatal(err)
	}
	long := &capb.FormerIdentity{CertificatePem: bytes.Repeat(proof.GetCertificatePem(), 100), Signature: proof.GetSignature()}
	for name, req := range map[string]*capb.IssueNodeCertificateRequest{
		"another request": {CsrPem: otherCSR, Former: proof},
		"no signature":    {CsrPem: csr, Former: &capb.FormerIdentity{CertificatePem: proof.GetCertificatePem()}},
		"another root":    {CsrPem: csr, Former: foreign},
		"a long chain":    {CsrPem: csr, Former: long},
	} {
		if _, err := ca.NewService(s, ca.Client{}, slog.New(slog.DiscardHandler)).IssueNodeCertificate(t.Context(), req); !errdefs.IsPermissionDenied(err) {
			t.Errorf("for a proof with %s: %v", name, err)
		}
	}
}
