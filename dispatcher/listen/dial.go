package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/muster/muster/dispatcher/mtls"
)

// DialRaft uses dial to open a raft stream to the manager nodeID at addr. It rejects any other manager at that address.
// On return, this node has verified the manager, but only the first read shows whether the manager accepted this node.
// ctx limits the dial.
func DialRaft(ctx context.Context, nodeID, addr string, dial func(ctx context.Context, addr string) (net.Conn, error), current func() *mtls.Credentials) (net.Conn, error) {
	conn, err := dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("dial raft: %w", err)
	}
	peer := mtls.AnyManager()
	peer.NodeID = nodeID
	secure := tls.Client(conn, mtls.ClientTLS(current, peer, ProtocolRaft))
	if err := secure.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("dial raft: %w", errors.Join(err, conn.Close()))
	}
	return secure, nil
}
