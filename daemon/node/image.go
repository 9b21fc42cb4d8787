package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/manager/resolver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/raftstore/state"
)

// imageReportTimeout limits the wait for an image report. A cluster without a leader must not block local work.
const imageReportTimeout = 3 * time.Second

// ImageTags gives the image store access to the tags in a manager's copy of the state. On other nodes it does nothing.
type ImageTags struct{ Node *Node }

// LastTaggedAt returns [resolver.LastTaggedAt], or 0.
func (t *ImageTags) LastTaggedAt(name string) int64 {
	m := t.Node.member.Load()
	if m == nil || m.store == nil {
		return 0
	}
	return resolver.LastTaggedAt(m.store.State(), name)
}

// Warnings returns a warning if a later tag on another manager has superseded this node's tag of that name.
func (t *ImageTags) Warnings(name string) []string {
	m := t.Node.member.Load()
	if m == nil || m.store == nil || !resolver.Superseded(m.store.State(), m.identity().NodeID, name) {
		return nil
	}
	return []string{"using this node's image " + name + ", although a later one was built or loaded on another manager"}
}

// AwaitTags is like [AwaitImage] for each image that has a tag, with one timeout for all. It also waits for a tag that
// was set to the same digest again, because that makes a deploy accept a build that it would otherwise leave out.
func (t *ImageTags) AwaitTags(ctx context.Context, tagged []*clusterpb.NodeImage) {
	ctx, cancel := context.WithTimeout(ctx, imageReportTimeout)
	defer cancel()
	for _, i := range tagged {
		if name := image.TagOf(i); name != "" {
			awaitTag(ctx, t.Node, name, i.GetDigest(), i.GetTaggedAt())
		}
	}
}

// AwaitImage waits until the cluster's state shows that this node has an image under the full name. A service deployed
// before then would get the image that previously had this name. Only managers resolve names, so other nodes do not
// wait.
func AwaitImage(ctx context.Context, n *Node, name, digest string) {
	awaitTag(ctx, n, name, digest, 0)
}

// awaitTag is [AwaitImage] for a tag that was set at or after a time, in Unix nanoseconds.
func awaitTag(ctx context.Context, n *Node, name, digest string, taggedAt int64) {
	m := n.member.Load()
	if m == nil || m.store == nil || m.isOffline() {
		return
	}
	self := m.identity().NodeID
	changes := m.store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindNode && r.ID == self })
	defer changes.Close()
	ctx, cancel := context.WithTimeout(ctx, imageReportTimeout)
	defer cancel()
	isImage := func(i *clusterpb.NodeImage) bool {
		isNamed := strings.TrimSuffix(i.GetName(), "@"+digest) == name
		return isNamed && i.GetDigest() == digest && image.Given(i) && i.GetTaggedAt() >= taggedAt
	}
	for {
		st := m.store.State()
		resolved, _ := resolver.Stored(st, name) // the node may already have reported the image under a superseded tag
		if node, _ := st.Node(self); slices.ContainsFunc(node.GetImages(), isImage) && strings.HasSuffix(resolved.GetPinned(), "@"+digest) {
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
