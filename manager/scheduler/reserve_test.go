package scheduler

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestReservedMemoryIsNotOffered(t *testing.T) {
	d := &clusterpb.NodeDescription{Resources: &clusterpb.Resources{MemoryBytes: 10}, ReservedMemoryBytes: 3}
	if got := emptyHost(&clusterpb.Node{Description: d}).memory; got != 7 {
		t.Errorf("the node offers %d bytes, want 7", got)
	}
}
