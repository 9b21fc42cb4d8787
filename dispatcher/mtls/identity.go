package mtls

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	managerUnit = "muster-manager"
	workerUnit  = "muster-worker"
	// anyNode is a name in every node's certificate. A client that can be configured with only one server name, such as
	// a Prometheus job, uses this name to verify all nodes.
	anyNode = "muster-node"

	// Backdate is subtracted from a certificate's issue time to get its NotBefore, so that a node with a slow clock
	// accepts the certificate.
	Backdate = time.Hour
)

// Identity is the node identity in a certificate.
type Identity struct {
	NodeID    string
	ClusterID string
	Role      clusterpb.NodeRole
}

// RoleName returns "manager", "worker", or "unknown".
func RoleName(r clusterpb.NodeRole) string {
	switch r {
	case clusterpb.NodeRole_NODE_ROLE_MANAGER:
		return "manager"
	case clusterpb.NodeRole_NODE_ROLE_WORKER:
		return "worker"
	case clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED:
	}
	return "unknown"
}

// Subject returns the certificate subject for the identity.
func (id Identity) Subject() pkix.Name {
	return pkix.Name{
		CommonName:         id.NodeID,
		OrganizationalUnit: []string{organizationalUnit(id.Role)},
		Organization:       []string{id.ClusterID},
	}
}

// DNSNames returns the names that the identity's certificate is valid for: the node ID, the name
// shared by all nodes with its role, and the name shared by all nodes.
func (id Identity) DNSNames() []string {
	return []string{id.NodeID, organizationalUnit(id.Role), anyNode}
}

// Names returns the DNSNames and, for a manager, the cluster's additional names.
func (id Identity) Names(tlsSANs []string) []string {
	if id.Role != clusterpb.NodeRole_NODE_ROLE_MANAGER {
		return id.DNSNames()
	}
	return slices.Concat(id.DNSNames(), tlsSANs)
}

// NamesOf returns the DNS names and IP addresses of a certificate, sorted and deduplicated.
func NamesOf(cert *x509.Certificate) []string {
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	return sortedSet(names)
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func organizationalUnit(r clusterpb.NodeRole) string {
	if r == clusterpb.NodeRole_NODE_ROLE_MANAGER {
		return managerUnit
	}
	return workerUnit
}

// FromCertificate reads the identity from a certificate. It verifies nothing: call it only for
// certificates with a verified chain.
func FromCertificate(cert *x509.Certificate) (Identity, error) {
	s := cert.Subject
	id := Identity{NodeID: s.CommonName}
	if len(s.Organization) == 1 {
		id.ClusterID = s.Organization[0]
	}
	if len(s.OrganizationalUnit) == 1 {
		switch s.OrganizationalUnit[0] {
		case managerUnit:
			id.Role = clusterpb.NodeRole_NODE_ROLE_MANAGER
		case workerUnit:
			id.Role = clusterpb.NodeRole_NODE_ROLE_WORKER
		}
	}
	if id.NodeID == "" || id.ClusterID == "" || id.Role == clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED {
		return Identity{}, errdefs.ErrPermissionDenied.WithMessage(
			fmt.Sprintf("certificate %q is not a muster node certificate", s))
	}
	return id, nil
}

// checkTime returns a descriptive error if a certificate is not valid at now.
func checkTime(cert *x509.Certificate, now time.Time) error {
	if err := (call.Principal{NodeID: cert.Subject.CommonName, Expires: cert.NotAfter}).Check(now); err != nil {
		return err
	}
	if now.Before(cert.NotBefore) {
		return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
			"certificate of node %s is not valid before %s, and the current time here is %s; correct the clock if it is wrong",
			cert.Subject.CommonName, cert.NotBefore.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339)))
	}
	return nil
}
