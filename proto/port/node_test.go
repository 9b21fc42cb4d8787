package port

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestOfNodeHasAPortForEachHTTPServer(t *testing.T) {
	got := OfNode(&clusterpb.Node{Description: &clusterpb.NodeDescription{HttpPorts: []uint32{9000, 2376, 9323, 6443, 80}}})
	if want := []Key{TCP(2376), TCP(6443), TCP(9000), TCP(9323)}; !slices.Equal(got, want) {
		t.Errorf("OfNode = %v, want %v", got, want)
	}
}
