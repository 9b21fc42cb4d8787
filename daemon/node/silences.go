package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/finding/silence"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// markSilenced sets the silences of the node's own findings. Without a leader, none is silenced.
func (n *Node) markSilenced(ctx context.Context, own []*clusterpb.Finding) {
	const timeout = 2 * time.Second
	m := n.member.Load()
	if m == nil || len(own) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var r *whypb.ListSilencesResponse
	_ = m.callManager(ctx, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		r, err = whypb.NewSilenceServiceClient(conn).ListSilences(ctx, &whypb.ListSilencesRequest{})
		return err
	})
	active := silence.Active(slices.Values(r.GetSilences()), time.Now())
	for _, f := range own {
		// The cluster's list may attribute a broken path to its other end.
		peer := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_NODE, Id: f.GetPeerId()}
		f.Silence = cmp.Or(active.Find(f), active.Find(&clusterpb.Finding{Code: f.GetCode(), Subject: peer}))
	}
}
