package mtls

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Server specifies which peers a listening node accepts.
type Server struct {
	// Credentials returns the node's current credentials; for example, [Holder.Current].
	Credentials func() *Credentials
	// Protocols maps each served ALPN protocol to the callers that may open it.
	Protocols map[string]call.Callers
	// Standing returns the effective-role lookup for a protocol. It is nil if roles are not
	// available.
	Standing func(protocol string) Standing
}

// TLS returns the server's TLS configuration. It reads the current credentials for each connection.
func (s Server) TLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: slices.Sorted(maps.Keys(s.Protocols)),
		// A session ticket would let a peer reconnect without a new certificate check, although the cluster state may
		// have changed.
		SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			c := s.Credentials()
			if c == nil {
				return nil, errNoCredentials()
			}
			// Send the certificate even if it has expired, so that the client can report the cause.
			return &c.Certificate, nil
		},
		// The certificate is only requested here. verify checks it against the current roots and the
		// protocol's requirements.
		ClientAuth:       tls.RequestClientCert,
		VerifyConnection: s.verify,
	}
}

func (s Server) verify(cs tls.ConnectionState) error {
	if cs.NegotiatedProtocol == "" {
		return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(
			"peer requested no protocol, it must be one of %q", slices.Sorted(maps.Keys(s.Protocols))))
	}
	// Accept any user key here. Gate checks the key on each call, because unlike TLS it can return the reason for a
	// rejection.
	if _, ok := UserKey(cs); ok {
		return s.allow(cs.NegotiatedProtocol, call.Person, "a user")
	}
	if len(cs.PeerCertificates) > 0 {
		c := s.Credentials()
		if c == nil {
			return errNoCredentials()
		}
		id, err := c.verifyPeer(cs.PeerCertificates, x509.ExtKeyUsageClientAuth, "")
		if err != nil {
			return err
		}
		return s.admit(cs.NegotiatedProtocol, id)
	}
	return s.allow(cs.NegotiatedProtocol, call.Anonymous, "a node without a certificate")
}

// Stands returns an error if the node on an existing connection may no longer keep that connection.
// It does not verify the certificate again.
func (s Server) Stands(cs tls.ConnectionState) error {
	if len(cs.PeerCertificates) == 0 {
		return nil
	}
	id, err := FromCertificate(cs.PeerCertificates[0])
	if err != nil {
		return err
	}
	return s.admit(cs.NegotiatedProtocol, id)
}

// admit rejects a node that may not open a protocol.
func (s Server) admit(protocol string, id Identity) error {
	kind := kindOf(id)
	if s.Standing != nil {
		var err error
		if kind, err = s.Standing(protocol)(id.NodeID, kind); err != nil {
			return err
		}
	}
	return s.allow(protocol, kind, call.Principal{Kind: kind &^ call.Reader, NodeID: id.NodeID}.String())
}

func (s Server) allow(protocol string, kind call.Callers, peerName string) error {
	if allowed := s.Protocols[protocol]; allowed&kind == 0 {
		return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("protocol %s is for %s, not for %s", protocol, allowed, peerName))
	}
	return nil
}

// Peer specifies the node that a client expects at the other end. The zero value accepts any node
// of the cluster.
type Peer struct {
	// Role is the role that the peer must have. If it is unspecified, any role is accepted.
	Role clusterpb.NodeRole
	// NodeID is the ID that the peer must have. If it is empty, any node is accepted.
	NodeID string
}

// AnyManager returns the Peer for clients of the control plane.
func AnyManager() Peer { return Peer{Role: clusterpb.NodeRole_NODE_ROLE_MANAGER} }

// ClientTLS returns the client's TLS configuration for one ALPN protocol. It reads the current
// credentials for each connection.
func ClientTLS(credentials func() *Credentials, want Peer, protocol string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{protocol},
		ServerName: serverName(want),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c := credentials()
			if c == nil {
				return nil, errNoCredentials()
			}
			// Check the validity period here. Otherwise TLS would report only "bad certificate" to this client.
			if err := c.Check(time.Now()); err != nil {
				return nil, err
			}
			return &c.Certificate, nil
		},
		// crypto/tls would verify the dialed address against fixed roots. VerifyConnection instead
		// verifies the node's identity against the current roots.
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection verifies
		VerifyConnection: func(cs tls.ConnectionState) error {
			c := credentials()
			if c == nil {
				return errNoCredentials()
			}
			return verifyServer(c, want, cs)
		},
	}
}

// serverName returns the name that the peer's certificate must be valid for.
func serverName(want Peer) string {
	if want.NodeID != "" {
		return want.NodeID
	}
	return organizationalUnit(cmp.Or(want.Role, clusterpb.NodeRole_NODE_ROLE_MANAGER))
}

func verifyServer(c *Credentials, want Peer, cs tls.ConnectionState) error {
	if len(cs.PeerCertificates) == 0 {
		return errdefs.ErrPermissionDenied.WithMessage("peer presented no certificate")
	}
	id, err := c.verifyPeer(cs.PeerCertificates, x509.ExtKeyUsageServerAuth, want.NodeID)
	if err != nil {
		return err
	}
	if want.Role != clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED && id.Role != want.Role {
		return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
			"node %s is a %s, a %s is required", id.NodeID, RoleName(id.Role), RoleName(want.Role)))
	}
	return nil
}

func errNoCredentials() error {
	return errdefs.ErrFailedPrecondition.WithMessage("this node has no certificate: it is not part of a cluster")
}
