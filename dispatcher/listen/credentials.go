package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/muster/muster/dispatcher/mtls"
)

// ServerCredentials returns the transport credentials for a gRPC server that serves this package's
// listeners: those from For, whose handshake is already done, and those from Local.
func ServerCredentials() credentials.TransportCredentials { return handshakeCredentials{} }

// Local marks a listener's connections as local, so that their callers are [mtls.Local]. Use it
// only for a listener that no other user can reach, such as a unix socket with mode 0600.
func Local(inner net.Listener) net.Listener { return localListener{inner} }

type localListener struct{ net.Listener }

type localConn struct{ net.Conn }

func (l localListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return localConn{conn}, nil
}

// handshakeCredentials passes a connection's existing authentication state to gRPC.
type handshakeCredentials struct{}

func (handshakeCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	safe := credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}
	switch c := conn.(type) {
	case *tls.Conn:
		state := c.ConnectionState()
		if !state.HandshakeComplete {
			return nil, nil, errors.New("connection was not accepted by this package's listener: its handshake is incomplete")
		}
		return conn, credentials.TLSInfo{State: state, CommonAuthInfo: safe}, nil
	case localConn:
		return conn, mtls.LocalInfo{CommonAuthInfo: safe}, nil
	default:
		return nil, nil, fmt.Errorf("connection of type %T is neither TLS nor local", conn)
	}
}

func (handshakeCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("these credentials are for servers; clients use mtls.ClientCredentials")
}

func (handshakeCredentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

func (c handshakeCredentials) Clone() credentials.TransportCredentials { return c }

func (handshakeCredentials) OverrideServerName(string) error { return nil }
