package ca

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rootca"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// foreignRoot creates a root that simulates a third-party CA.
func foreignRoot(key crypto.Signer, edit func(*x509.Certificate)) (certPEM, keyPEM []byte) {
	parent := x509.Certificate{
		Subject: pkix.Name{CommonName: "ours"}, NotBefore: time.Now(), NotAfter: time.Now().AddDate(2, 0, 0), IsCA: true, BasicConstraintsValid: true,
	}
	template := parent
	edit(&template)
	return encodeCertificate(must(x509.CreateCertificate(rand.Reader, &template, &parent, key.Public(), key))),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})
}

func keyOf(seed byte) crypto.Signer {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))
}

func unchanged(*x509.Certificate) {}

func newClusterState(t *testing.T) *state.State {
	t.Helper()
	cert, key := newRoot(t)
	return storetest.State(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c1", RootCa: cert, RootCaKey: key, Format: format.Newest}))
}

func authorityIn(s *state.State) Authority { return AuthorityOf(s.Cluster(), s.Secrets()) }

// rotated returns the state after a complete rotation, provided that there are no nodes to wait
// for.
func rotated(t *testing.T, s *state.State, settings *clusterpb.ClusterSpec, cert, key []byte) *state.State {
	t.Helper()
	start, err := authorityIn(s).Rotate(t.Context(), settings, cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return storetest.Apply(t, s, start, state.FinishRootRotation("w", "m"))
}

func TestInvalidRootsAreRejected(t *testing.T) {
	a := newAuthority(t)
	expectRejected := func(want string, cert, key []byte) {
		t.Helper()
		if _, err := a.Rotate(t.Context(), nil, cert, key); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("Rotate = %v, want %q", err, want)
		}
	}
	for want, edit := range map[string]func(*x509.Certificate){
		"CA:TRUE":           func(c *x509.Certificate) { c.IsCA = false },
		"self-signed":       func(c *x509.Certificate) { c.Subject.CommonName = "intermediate" },
		"path length":       func(c *x509.Certificate) { c.MaxPathLenZero = true },
		"not valid before":  func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) },
		"another year":      func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(0, 6, 0) },
		"would reject":      func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"example.com"} },
		"the limit is 4096": func(c *x509.Certificate) { c.OCSPServer = []string{strings.Repeat("x", maxRootSize)} },
	} {
		cert, key := foreignRoot(keyOf(1), edit)
		expectRejected(want, cert, key)
	}
	cert, key := foreignRoot(must(rsa.GenerateKey(rand.Reader, 1024)), unchanged)
	expectRejected("1024 bits", cert, key)
	cert, key = newRoot(t)
	expectRejected("only the root", slices.Concat(cert, cert), key)
	expectRejected("no key for the root", cert, nil)
	expectRejected("must be specified together with its root certificate", nil, key)
}

func TestRotationToGivenRoots(t *testing.T) {
	s := newClusterState(t)
	first, firstKey := s.Cluster().GetRootCa(), s.Secrets().GetRootCaKey()
	// The first rotation changes the subject and the key, the second keeps both, and the third changes only the key.
	for i, seed := range []byte{1, 1, 2} {
		cert, key := foreignRoot(keyOf(seed), unchanged)
		s = rotated(t, s, nil, cert, key)
		dir := t.TempDir()
		if err := must(authorityIn(s).Issue(t.Context(), "n1", worker)).Save(dir); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(must(mtls.Load(dir)).RootPEM, cert) {
			t.Errorf("after rotation %d a node does not trust exactly the new root", i)
		}
		if again := must(authorityIn(s).Rotate(t.Context(), nil, cert, key)); again.GetStartRootRotation() != nil {
			t.Error("the same root and key start another rotation")
		}
	}
	if _, err := authorityIn(s).Rotate(t.Context(), nil, first, firstKey); err == nil || !strings.Contains(err.Error(), "would stay valid") {
		t.Errorf("rotating back to the first root: %v", err)
	}
	for range 4 {
		s = rotated(t, s, nil, nil, nil)
	}
	if n := len(s.Cluster().GetCrossSigned()); n != 4 {
		t.Errorf("%d cross-signed certificates are kept, want 4", n)
	}
}

// TestRotationWaitsForEveryNode checks that a rotation waits for every node, even if the leader proposes to finish
// the rotation.
func TestRotationWaitsForEveryNode(t *testing.T) {
	s := rotated(t, storetest.Apply(t, newClusterState(t), state.PutNode(&raftpb.PutNode{Id: "n1"})), nil, nil, nil)
	if changes, _ := Controller().Plan(s, "", time.Now()); len(changes) > 0 || s.Cluster().GetRootRotation() == nil {
		t.Fatal("the rotation did not wait for every node")
	}
	key := s.Secrets().GetNextRootCaKey()
	s = storetest.Apply(t, s, state.ObserveNode(&raftpb.ObserveNode{Id: "n1", Description: &clusterpb.NodeDescription{TrustedRoots: rootca.Trusted(s.Cluster())}}))
	changes, _ := Controller().Plan(s, "", time.Now())
	got := storetest.Apply(t, s, changes...).Secrets()
	if !bytes.Equal(got.GetRootCaKey(), key) || got.GetNextRootCaKey() != nil || got.GetWorkerSecret() == "" || got.GetManagerSecret() == "" || got.GetGossipRotationsDue() == 0 {
		t.Error("not all secrets are replaced")
	}
}

func FuzzRoot(f *testing.F) {
	cert, key := newRoot(f)
	f.Add(cert, key)
	f.Add(key, cert)
	a := newAuthority(f)
	f.Fuzz(func(t *testing.T, cert, key []byte) {
		if _, err := a.Rotate(t.Context(), nil, cert, key); err != nil && len(key) > 100 && strings.Contains(err.Error(), string(key[40:80])) {
			t.Errorf("the error contains the key: %v", err)
		}
	})
}
