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

// minExpiry is the shortest life of a certificate that leaves time to renew it.
const minExpiry = time.Hour

// Authority issues the certificates of a cluster, as of one state of it.
type Authority struct {
	cluster *clusterpb.Cluster
	secrets *clusterpb.ClusterSecrets
	client  Client
}

// AuthorityOf returns the authority of a cluster.
func AuthorityOf(c *clusterpb.Cluster, secrets *clusterpb.ClusterSecrets) Authority {
	return Authority{cluster: c, secrets: secrets}
}

// Via returns the authority that reaches external CAs by client.
func (a Authority) Via(client Client) Authority {
	a.client = client
	return a
}

// Sign certifies the key of a PEM request for a node, and returns the PEM chain.
// Nothing but the key is taken from the request. The error is Unavailable if
// external CAs are to sign and none does.
func (a Authority) Sign(ctx context.Context, csrPEM []byte, nodeID string, role clusterpb.NodeRole) ([]byte, error) {
	public, err := requestedKey(csrPEM)
	if err != nil {
		return nil, err
	}
	r, err := parseRoot(rootca.Signing(a.cluster), a.signingKey())
	if err != nil {
		return nil, fmt.Errorf("use the cluster's root: %w", err)
	}
	now, who := time.Now(), mtls.Identity{NodeID: nodeID, ClusterID: a.cluster.GetId(), Role: role}
	template := &x509.Certificate{
		PublicKey:             public,
		Subject:               who.Subject(),
		NotBefore:             now.Add(-mtls.Backdate),
		NotAfter:              now.Add(max(spec.CertExpiry(a.cluster.GetSpec()), minExpiry)),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	for _, name := range who.Names(a.cluster.GetSpec().GetTlsSans()) {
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

// Issue makes a key and certificate for a node in one step: how the first
// manager, which has nobody to ask, gets its credentials.
func (a Authority) Issue(ctx context.Context, nodeID string, role clusterpb.NodeRole) (*mtls.Credentials, error) {
	key, csr, err := mtls.NewRequest()
	if err != nil {
		return nil, err
	}
	chain, err := a.Sign(ctx, csr, nodeID, role)
	if err != nil {
		return nil, final(err)
	}
	return mtls.NewCredentials(key, chain, rootca.Trusted(a.cluster))
}

// signingKey is the PEM key of the root that signs now, if the managers have it.
func (a Authority) signingKey() []byte {
	if a.cluster.GetRootRotation() != nil {
		return a.secrets.GetNextRootCaKey()
	}
	return a.secrets.GetRootCaKey()
}
