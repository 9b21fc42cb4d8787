package mtls

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// ManagerName is the name in the certificate of every manager, whatever its address.
func ManagerName() string { return serverName(AnyManager()) }

// ManagerClientTLS returns the TLS configuration for a client that is not a node. It accepts managers signed by roots.
// If clusterID is not empty, the manager must also belong to that cluster.
func ManagerClientTLS(roots *x509.CertPool, clusterID string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		RootCAs:    roots,
		ServerName: ManagerName(),
		VerifyConnection: func(cs tls.ConnectionState) error {
			id, err := FromCertificate(cs.PeerCertificates[0])
			if err != nil {
				return err
			}
			if id.Role != clusterpb.NodeRole_NODE_ROLE_MANAGER || clusterID != "" && id.ClusterID != clusterID {
				return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
					"node %s is a %s of cluster %s, not a manager of the expected cluster", id.NodeID, RoleName(id.Role), id.ClusterID))
			}
			return nil
		},
	}
}
