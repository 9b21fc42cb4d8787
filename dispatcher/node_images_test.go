package dispatcher

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestNodeWithVeryManyImages checks that a node's image report fits in a log entry.
func TestNodeWithVeryManyImages(t *testing.T) {
	list := make([]*clusterpb.NodeImage, 20_000)
	for i := range list {
		list[i] = &clusterpb.NodeImage{Name: fmt.Sprintf("registry.example.com/team/image:%060d", i), Digest: fmt.Sprintf("sha256:%064d", i)}
	}
	few := images("n1", list[:10])
	if n := len(few.GetImages().GetImages()); n != 10 {
		t.Errorf("%d images reported, want 10", n)
	}
	many := images("n1", list)
	if n := proto.Size(state.ObserveNode(many)); n > state.MaxCommand/2 || len(many.GetImages().GetImages()) < 1000 {
		t.Errorf("%d images in %d bytes", len(many.GetImages().GetImages()), n)
	}
}

// TestInvalidGenericResourcesAreRejected checks that a node's generic resources are validated by the same rules as in
// the node's daemon.
func TestInvalidGenericResourcesAreRejected(t *testing.T) {
	offer := []*clusterpb.GenericResource{{Kind: "gpu", Names: []string{"a", "a"}}}
	err := checkDescriptionLimits(&clusterpb.NodeDescription{Resources: &clusterpb.Resources{Generic: offer}})
	if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "gpu=a is given twice") {
		t.Errorf("got %v", err)
	}
}

// TestNodeWithVeryManyLabels checks that an oversized description is rejected with a clear error. The description would
// otherwise be written on every change.
func TestNodeWithVeryManyLabels(t *testing.T) {
	d := &clusterpb.NodeDescription{Hostname: "one", Labels: map[string]string{"zone": "a"}}
	if err := checkDescriptionLimits(d); err != nil {
		t.Error(err)
	}
	for i := range 10_000 {
		d.Labels[fmt.Sprint("label", i)] = "a value of some length"
	}
	if err := checkDescriptionLimits(d); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "the limit is 128 KiB: use fewer or shorter labels") {
		t.Errorf("got %v", err)
	}
}
