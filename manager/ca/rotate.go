package ca

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/manager/internal/validity"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rootca"
	"github.com/muster/muster/raftstore/state"
)

// Rotate returns the change that stores the settings s and starts a rotation to the given PEM root and key. If both are
// empty, Rotate generates a new root and key. If only the root is given, s must list an external CA for that root. If
// the root and key are already the signing pair, only the settings change.
func (a Authority) Rotate(ctx context.Context, s *clusterpb.ClusterSpec, certPEM, keyPEM []byte) (change *raftpb.Change, err error) {
	s = cmp.Or(proto.CloneOf(s), new(clusterpb.ClusterSpec))
	if len(certPEM) == 0 {
		rootless := func(e *clusterpb.ExternalCA) bool { return len(e.GetCaCert()) == 0 }
		if len(keyPEM) > 0 || slices.ContainsFunc(s.GetExternalCas(), rootless) {
			return nil, errtext.Invalidf("a key or an external CA must be specified together with its root certificate")
		}
		if certPEM, keyPEM, err = NewRoot(a.cluster.GetId()); err != nil {
			return nil, err
		}
	}
	next, err := parseRoot(certPEM, keyPEM)
	if err != nil {
		return nil, err
	}
	if bytes.Equal(next.pem, rootca.Signing(a.cluster)) && bytes.Equal(keyPEM, a.signingKey()) {
		if s, err = a.Configure(ctx, s); err != nil {
			return nil, err
		}
		return state.PutClusterSpec(a.cluster.GetVersion(), s), nil
	}
	if err := a.checkSuccessor(next); err != nil {
		return nil, err
	}
	if err := assignRoots(s, next.pem, a.cluster.GetRootCa(), rootca.Signing(a.cluster)); err != nil {
		return nil, err
	}
	// Drop the external CAs that an abandoned rotation left behind.
	s.ExternalCas = slices.DeleteFunc(s.GetExternalCas(), func(e *clusterpb.ExternalCA) bool {
		return !bytes.Equal(e.GetCaCert(), next.pem) && !bytes.Equal(e.GetCaCert(), a.cluster.GetRootCa())
	})

	rotating := proto.CloneOf(a.cluster)
	rotating.RootRotation = &clusterpb.RootRotation{RootCa: next.pem}
	a.cluster = withSpec(rotating, s)
	a.secrets = &clusterpb.ClusterSecrets{RootCaKey: a.secrets.GetRootCaKey(), NextRootCaKey: keyPEM}
	if a.cluster.RootRotation.CrossSigned, err = a.crossSign(ctx, next); err != nil {
		return nil, nonRetryable(err)
	}
	if err := a.issueTestCertificate(ctx); err != nil {
		return nil, err
	}
	return state.StartRootRotation(&raftpb.StartRootRotation{
		Version: a.cluster.GetVersion(), Spec: s, Rotation: a.cluster.GetRootRotation(), RootCaKey: keyPEM,
	}), nil
}

// checkSuccessor rejects a new root that is invalid or has cross-signed another root. A cross-signature cannot be
// revoked, so trusting the new root would also make that other root valid.
func (a Authority) checkSuccessor(next root) error {
	for _, crossPEM := range rootca.CrossSigned(a.cluster) {
		cross, err := mtls.ParseCertificates(crossPEM)
		if err != nil {
			return err
		}
		if cross[0].CheckSignatureFrom(next.cert) == nil {
			return errtext.Invalidf("root certificate %q has cross-signed a successor, which would stay valid: rotate to a root with a new key", next.cert.Subject)
		}
	}
	return next.check(time.Now())
}

// crossSign returns the PEM certificate of the new root, signed by the cluster's current root. It
// returns nil if the current root already verifies the certificates that the new one signs.
func (a Authority) crossSign(ctx context.Context, next root) ([]byte, error) {
	old, err := parseRoot(a.cluster.GetRootCa(), a.secrets.GetRootCaKey())
	if err != nil || old.sameIssuer(next) {
		return nil, err
	}
	template := &x509.Certificate{
		PublicKey:             next.cert.PublicKey,
		Subject:               next.cert.Subject,
		RawSubject:            next.cert.RawSubject,
		SubjectKeyId:          next.cert.SubjectKeyId,
		AuthorityKeyId:        old.cert.SubjectKeyId,
		NotBefore:             validity.Start(),
		NotAfter:              next.cert.NotAfter,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	servers := rootca.ExternalCAs(a.cluster.GetSpec(), old.pem)
	if old.key != nil || len(servers) == 0 {
		return old.sign(template)
	}
	if next.key == nil {
		return nil, errtext.Invalidf(`one external CA cannot cross-sign another: run "muster swarm ca --rotate" first, then rotate to the new one`)
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{RawSubject: next.cert.RawSubject}, next.key)
	if err != nil {
		return nil, fmt.Errorf("create the request to cross-sign the new root: %w", err)
	}
	return a.client.sign(ctx, servers, old, template, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr}))
}
