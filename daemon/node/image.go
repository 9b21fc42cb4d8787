package node

import (
	"context"
	"slices"
	"strings"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/raftstore/state"
)

// imageReportTimeout limits the wait for an image report. A cluster without a leader must not block local work.
const imageReportTimeout = 3 * time.Second

// AwaitImage waits until the cluster's state shows that this node has an image under the full name. A service deployed
// before then would get the image that previously had this name. Only managers resolve names, so other nodes do not
// wait.
func AwaitImage(ctx context.Context, n *Node, name, digest string) {
	m := n.member.Load()
	if m == nil || m.store == nil {
		return
	}
	self := m.identity().NodeID
	changes := m.store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindNode && r.ID == self })
	defer changes.Close()
	ctx, cancel := context.WithTimeout(ctx, imageReportTimeout)
	defer cancel()
	isImage := func(i *clusterpb.NodeImage) bool {
		return strings.TrimSuffix(i.GetName(), "@"+digest) == name && i.GetDigest() == digest && image.Given(i)
	}
	for {
		if node, _ := m.store.State().Node(self); slices.ContainsFunc(node.GetImages(), isImage) {
			return
		}
		select {
		case <-changes.C:
			changes.Take()
		case <-ctx.Done():
			return
		}
	}
}
