package images

import (
	"context"
	"strconv"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
)

// Cluster is the store's view of the tags that the cluster has recorded.
type Cluster interface {
	// LastTaggedAt returns the timestamp of the latest tag with that full name, in Unix nanoseconds, or 0.
	LastTaggedAt(name string) int64
	// AwaitTags waits, for a limited time, until the cluster has recorded tags that this node has just set.
	AwaitTags(ctx context.Context, tagged []*clusterpb.NodeImage)
}

// orderTag advances the timestamp in the labels of a new tag past the cluster's latest tag of that name, which may come
// from a clock that is ahead. It returns labels.
func (s *Store) orderTag(r image.Ref, labels map[string]string) map[string]string {
	if s.cfg.Cluster != nil {
		labels[taggedAtLabel] = strconv.FormatInt(max(time.Now().UnixNano(), s.cfg.Cluster.LastTaggedAt(r.Name())+1), 10)
	}
	return labels
}

// publishTags reports new tags and waits for them, so that the user's next deploy does not get the previous images.
func (s *Store) publishTags(ctx context.Context, tagged []*clusterpb.NodeImage) {
	if s.cfg.Cluster != nil {
		s.changed.Notify()
		s.cfg.Cluster.AwaitTags(ctx, tagged)
	}
}
