package mtls

import (
	"context"
	"crypto/tls"
	"crypto/x509"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/userkey"
)

// LocalInfo marks a connection over the daemon's own unix socket.
type LocalInfo struct{ credentials.CommonAuthInfo }

// AuthType names the kind of authentication, for gRPC.
func (LocalInfo) AuthType() string { return "local" }

// ClientCredentials are [ClientTLS] for gRPC.
func ClientCredentials(current func() *Credentials, want Peer) credentials.TransportCredentials {
	return credentials.NewTLS(ClientTLS(current, want, "h2"))
}

// PeerPrincipal returns the principal at the other end of a call's connection. That is the node in
// the certificate, which was verified at connection time, or else a local or anonymous caller. A
// local caller has no node ID, and a user is identified only by the key.
func PeerPrincipal(ctx context.Context) (call.Principal, error) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return call.Principal{Kind: call.Anonymous}, nil
	}
	caller := call.Principal{Kind: call.Anonymous}
	if p.Addr != nil {
		caller.Addr = p.Addr.String()
	}
	switch info := p.AuthInfo.(type) {
	case LocalInfo:
		caller.Kind = call.Local
	case credentials.TLSInfo:
		if len(info.State.PeerCertificates) > 0 {
			return principalFromCertificate(caller, info.State.PeerCertificates[0])
		}
	}
	return caller, nil
}

func principalFromCertificate(caller call.Principal, cert *x509.Certificate) (call.Principal, error) {
	if userkey.IsUser(cert) {
		caller.Kind, caller.CredentialID = call.Person, userkey.ID(cert)
		return caller, nil
	}
	id, err := FromCertificate(cert)
	if err != nil {
		return call.Principal{}, err
	}
	caller.Kind, caller.NodeID, caller.ClusterID, caller.Expires = kindOf(id), id.NodeID, id.ClusterID, cert.NotAfter
	return caller, nil
}

func kindOf(id Identity) call.Callers {
	if id.Role == clusterpb.NodeRole_NODE_ROLE_MANAGER {
		return call.Manager
	}
	return call.Worker
}

// UserKey returns the credential ID of the peer if it presented a user certificate. It does not
// check that the credential is registered in the cluster.
func UserKey(cs tls.ConnectionState) (credentialID string, ok bool) {
	if len(cs.PeerCertificates) == 0 || !userkey.IsUser(cs.PeerCertificates[0]) {
		return "", false
	}
	return userkey.ID(cs.PeerCertificates[0]), true
}
