package ca

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rootca"
)

// FirstRoot returns the PEM root certificate and key of a new cluster. It generates both, unless the settings s list
// external CAs. In that case it returns the root certificate of those CAs and no key. It also fills in the root
// certificate of each external CA in s.
func FirstRoot(clusterID string, s *clusterpb.ClusterSpec) (certPEM, keyPEM []byte, err error) {
	if len(s.GetExternalCas()) == 0 {
		return NewRoot(clusterID)
	}
	first := s.GetExternalCas()[0]
	if len(first.GetCaCert()) == 0 {
		return nil, nil, errtext.Invalidf("external CA %s: a new cluster needs this CA's root certificate; add cacert=FILE",
			first.GetUrl())
	}
	r, err := parseRoot(first.GetCaCert(), nil)
	if err == nil {
		err = r.check(time.Now())
	}
	if err == nil {
		err = assignRoots(s, r.pem)
	}
	return r.pem, nil, err
}

// Configure returns the settings s in the form to be stored. If the settings change how certificates are issued,
// Configure issues a test certificate. A mistake is then reported now instead of when certificates expire.
func (a Authority) Configure(ctx context.Context, s *clusterpb.ClusterSpec) (*clusterpb.ClusterSpec, error) {
	s, old := proto.CloneOf(s), a.cluster.GetSpec()
	if err := assignRoots(s, rootca.Signing(a.cluster), a.cluster.GetRootCa()); err != nil {
		return nil, err
	}
	a.cluster = withSpec(a.cluster, s)
	same := func(a, b *clusterpb.ExternalCA) bool { return proto.Equal(a, b) }
	if slices.Equal(old.GetTlsSans(), s.GetTlsSans()) && slices.EqualFunc(old.GetExternalCas(), s.GetExternalCas(), same) {
		return s, nil
	}
	return s, a.issueTestCertificate(ctx)
}

// assignRoots normalizes the root certificate of each external CA in s. That certificate must be one of the given
// roots. A CA that specifies no root gets the first root.
func assignRoots(s *clusterpb.ClusterSpec, roots ...[]byte) error {
	for _, e := range s.GetExternalCas() {
		if len(e.GetCaCert()) == 0 {
			e.CaCert = roots[0]
		}
		r, err := parseRoot(e.GetCaCert(), nil)
		if err != nil {
			return fmt.Errorf("external CA %s: %w", e.GetUrl(), err)
		}
		if !slices.ContainsFunc(roots, func(known []byte) bool { return bytes.Equal(known, r.pem) }) {
			return errtext.Invalidf(`external CA %s signs with %q, which is not the cluster's root; "muster swarm ca --rotate --ca-cert" changes the root`,
				e.GetUrl(), r.cert.Subject)
		}
		e.CaCert = r.pem
	}
	return nil
}

// withSpec returns a copy of c with the settings s. If a rotation is in progress and s lists no external CAs for the
// outgoing root, withSpec copies those CAs from the current settings into s. A second rotation would need those CAs to
// cross-sign its root.
func withSpec(c *clusterpb.Cluster, s *clusterpb.ClusterSpec) *clusterpb.Cluster {
	if outgoing := c.GetRootCa(); !bytes.Equal(outgoing, rootca.Signing(c)) && len(rootca.ExternalCAs(s, outgoing)) == 0 {
		s.ExternalCas = append(s.ExternalCas, rootca.ExternalCAs(c.GetSpec(), outgoing)...)
	}
	c = proto.CloneOf(c)
	c.Spec = s
	return c
}

// issueTestCertificate issues a certificate for a throwaway key, and checks that it verifies against
// each trusted root.
func (a Authority) issueTestCertificate(ctx context.Context) error {
	_, csr, err := mtls.NewRequest()
	if err != nil {
		return err
	}
	chainPEM, err := a.Sign(ctx, csr, "trial", clusterpb.NodeRole_NODE_ROLE_MANAGER)
	if err != nil {
		return nonRetryable(err)
	}
	chain, err := mtls.ParseCertificates(chainPEM)
	if err != nil {
		return err
	}
	roots, err := mtls.ParseCertificates(rootca.Trusted(a.cluster))
	if err != nil {
		return err
	}
	for _, cert := range roots {
		if err := (root{cert: cert}).verify(chain); err != nil {
			return errtext.Invalidf("nodes that trust the root %q would reject the new certificates: %v", cert.Subject, err)
		}
	}
	return nil
}

// nonRetryable converts an Unavailable error from an external CA to FailedPrecondition. Otherwise clients
// would retry, as they do when there is no leader.
func nonRetryable(err error) error {
	if errdefs.IsUnavailable(err) {
		return errdefs.ErrFailedPrecondition.WithMessage(err.Error())
	}
	return err
}
