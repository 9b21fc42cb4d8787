package ca

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/muster/muster/dispatcher/mtls"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rootca"
	"github.com/muster/muster/proto/spec"
)

// minExpiry is the shortest certificate lifetime that leaves time for renewal.
const minExpiry = time.Hour

// Authority issues a cluster's certificates, based on one snapshot of its state.
type Authority struct {
	cluster *clusterpb.Cluster
	secrets *clusterpb.ClusterSecrets
	client  Client
	// minNotAfter is the earliest expiry of a new certificate.
	minNotAfter time.Time
}

// AuthorityOf returns the authority of a cluster.
func AuthorityOf(c *clusterpb.Cluster, secrets *clusterpb.ClusterSecrets) Authority {
	return Authority{cluster: c, secrets: secrets}
}

// Via returns a copy of the authority that uses client to reach external CAs.
func (a Authority) Via(client Client) Authority {
	a.client = client
	return a
}

// Sign issues a node certificate for the key in a PEM CSR, and returns the PEM chain. It uses only
// the key from the CSR. It returns Unavailable if external CAs are configured and all of them fail.
func (a Authority) Sign(ctx context.Context, csrPEM []byte, nodeID string, role clusterpb.NodeRole) ([]byte, error) {
	public, err := requestedKey(csrPEM)
	if err != nil {
		return nil, err
	}
	r, err := parseRoot(rootca.Signing(a.cluster), a.signingKey())
	if err != nil {
		return nil, fmt.Errorf("use the cluster's root: %w", err)
	}
	now, identity := time.Now(), mtls.Identity{NodeID: nodeID, ClusterID: a.cluster.GetId(), Role: role}
	template := &x509.Certificate{
		PublicKey:             public,
		Subject:               identity.Subject(),
		NotBefore:             now.Add(-mtls.Backdate),
		NotAfter:              now.Add(max(spec.CertExpiry(a.cluster.GetSpec()), minExpiry)),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	if template.NotAfter.Before(a.minNotAfter) {
		template.NotAfter = a.minNotAfter
	}
	for _, name := range identity.Names(a.cluster.GetSpec().GetTlsSans()) {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	var leaf []byte
	if servers := rootca.ExternalCAs(a.cluster.GetSpec(), r.pem); len(servers) > 0 {
		leaf, err = a.client.sign(ctx, servers, r, template, csrPEM)
	} else {
		leaf, err = r.sign(template)
	}
	if err != nil {
		return nil, err
	}
	return slices.Concat(leaf, bytes.Join(rootca.CrossSigned(a.cluster), nil)), nil
}

// Issue creates a key and certificate for a node in one step. The first manager gets its
// credentials this way, because there is no other manager to request them from.
func (a Authority) Issue(ctx context.Context, nodeID string, role clusterpb.NodeRole) (*mtls.Credentials, error) {
	key, csr, err := mtls.NewRequest()
	if err != nil {
		return nil, err
	}
	chain, err := a.Sign(ctx, csr, nodeID, role)
	if err != nil {
		return nil, nonRetryable(err)
	}
	return mtls.NewCredentials(key, chain, rootca.Trusted(a.cluster))
}

// signingKey returns the PEM key of the current signing root, if the managers have it.
func (a Authority) signingKey() []byte {
	if a.cluster.GetRootRotation() != nil {
		return a.secrets.GetNextRootCaKey()
	}
	return a.secrets.GetRootCaKey()
}
