package dispatcher

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestCachedPeersDecodeUnchanged(t *testing.T) {
	var cache peerCache
	var peers []*dispatchpb.Peer
	for i := range uint32(2 * minCachedPeers) {
		peers = append(peers, &dispatchpb.Peer{Id: fmt.Sprint("n", i), Index: i})
		peers[0] = &dispatchpb.Peer{Id: "n0", Hostname: fmt.Sprint("renamed", i)}
		sent, got := &dispatchpb.Assignments{Index: 7, Peers: peers, GonePeers: []string{"gone"}}, new(dispatchpb.Assignments)
		want := proto.CloneOf(sent)
		if err := cache.preEncode(sent); err != nil {
			t.Fatal(err)
		}
		wire, err := proto.Marshal(sent)
		if err != nil || proto.Unmarshal(wire, got) != nil || !proto.Equal(got, want) {
			t.Fatalf("decoded %v, %v; want %v", got, err, want)
		}
	}
}
