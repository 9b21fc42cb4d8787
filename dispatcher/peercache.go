package dispatcher

import (
	"bytes"
	"fmt"
	"sync"

	"google.golang.org/protobuf/proto"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// minCachedPeers is the minimum number of peers in a message for which the cache is used. With fewer peers, the saving
// is not worth taking the cache's lock.
const minCachedPeers = 16

// peerCache keeps the encoding of each peer. Every node receives every peer, so encoding them for each message would
// take time that is quadratic in the number of nodes.
type peerCache struct {
	mu      sync.Mutex
	byIndex map[uint32]encodedPeer
}

type encodedPeer struct {
	peer *dispatchpb.Peer // immutable
	wire []byte           // Assignments that contain only this peer
}

// preEncode replaces the peers of a message with their cached encoding, which it stores as unknown fields. Protobuf
// copies unknown fields to the wire unchanged, so the node decodes the original message.
func (c *peerCache) preEncode(a *dispatchpb.Assignments) error {
	if len(a.GetPeers()) < minCachedPeers {
		return nil
	}
	parts, err := c.encode(a.GetPeers())
	if err != nil {
		return err
	}
	a.Peers = nil
	a.ProtoReflect().SetUnknown(bytes.Join(parts, nil))
	return nil
}

func (c *peerCache) encode(peers []*dispatchpb.Peer) ([][]byte, error) {
	parts := make([][]byte, len(peers))
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byIndex == nil {
		c.byIndex = make(map[uint32]encodedPeer)
	}
	for i, p := range peers {
		cached := c.byIndex[p.GetIndex()]
		if cached.peer != p {
			wire, err := proto.Marshal(&dispatchpb.Assignments{Peers: peers[i : i+1]})
			if err != nil {
				return nil, fmt.Errorf("encode peer %s: %w", p.GetId(), err)
			}
			cached = encodedPeer{p, wire}
			c.byIndex[p.GetIndex()] = cached
		}
		parts[i] = cached.wire
	}
	return parts, nil
}
