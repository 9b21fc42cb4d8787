package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// backUpImages stores the inventory's images. It also requests those that are recorded as stored: a node skips them,
// unless they have been deleted from the repository.
func (s *Scheduler) backUpImages(ctx context.Context, inv *inventory, images *source, scheduled bool) (updates []result, _ error) {
	byNode := make(map[*clusterpb.Node][]*clusterpb.NodeImage)
	for _, i := range inv.images {
		if n := imageSender(inv.st, i, images.series(inv.st).GetStatus().GetFailures()); !lifecycle.Down(n) || !state.ImageBackedUp(inv.st, i.GetDigest()) {
			byNode[n] = append(byNode[n], i)
		}
	}
	var firstErr error
	stored := make(map[string]uint64)
	for n, list := range byNode {
		t := make(transfer)
		err := s.sendImages(ctx, inv.st, images, n, list, t)
		for _, i := range list {
			u := t.outcome(i.GetDigest(), err)
			u.Image, u.Result.Name = true, i.GetName()
			updates = append(updates, u)
			if failed(u) {
				firstErr = cmp.Or(firstErr, fmt.Errorf("image %s: %w", i.GetName(), u.err))
			} else {
				stored[i.GetDigest()] = 0
			}
		}
	}
	if len(stored) > 0 {
		if err := s.verify(ctx, inv, images, scheduled); err != nil {
			updates, firstErr, stored = []result{failure(images.name, err)}, err, nil
		}
	}
	return updates, s.update(ctx, inv.st, images.name, func(set *clusterpb.BackupSet) {
		proto.Merge(set, &clusterpb.BackupSet{Images: stored})
		inv.recordBackup(set, images, attemptOn(s.self(inv.st), firstErr))
	})
}

// imageSender selects one of the nodes that have an image. It prefers managers, which have the password anyway, and
// among them the image's origin, which has all platforms. Retries take turns among the managers, or else the workers.
func imageSender(st *state.State, wanted *clusterpb.NodeImage, failures uint32) *clusterpb.Node {
	var holders []*clusterpb.Node
	for n := range st.Nodes() {
		matches := func(i *clusterpb.NodeImage) bool { return i.GetDigest() == wanted.GetDigest() }
		if slices.ContainsFunc(n.GetImages(), func(i *clusterpb.NodeImage) bool { return matches(i) && image.Given(i) }) {
			holders = slices.Insert(holders, 0, n)
		} else if slices.ContainsFunc(n.GetImages(), matches) {
			holders = append(holders, n)
		}
	}
	isWorker := func(n *clusterpb.Node) bool { return n.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER }
	for _, avoid := range []func(*clusterpb.Node) bool{lifecycle.Down, isWorker} {
		if rest := slices.DeleteFunc(slices.Clone(holders), avoid); len(rest) > 0 {
			holders = rest
		}
	}
	return holders[int(failures)%len(holders)]
}

func (s *Scheduler) sendImages(ctx context.Context, st *state.State, images *source, n *clusterpb.Node, list []*clusterpb.NodeImage, t transfer) error {
	repo, err := s.open(ctx, st, images)
	if err != nil {
		return err
	}
	ctx, stop := s.while(ctx, st, func(st *state.State) error { return checkUp(st, n) })
	defer stop()
	defer s.nodes.SetProgress(images.name, nil)
	request := &nodepb.BackUpImagesRequest{Repository: repo, Images: list}
	err = repository.Stream(ctx, s.nodes, n, nodepb.RepositoryServiceClient.BackUpImages, request, func(r *nodepb.BackUpImagesResponse) {
		for _, i := range list {
			switch i.GetDigest() {
			case r.GetResult().GetName():
				t[i.GetDigest()] = result{TransferUpdate: &backuppb.TransferUpdate{Result: r.GetResult()}}
			case r.GetProgress().GetName():
				s.nodes.SetProgress(images.name, &nodepb.RepositoryProgress{Name: i.GetName(), DoneBytes: r.GetProgress().GetDoneBytes(), TotalBytes: r.GetProgress().GetTotalBytes()})
			}
		}
	})
	return cmp.Or(context.Cause(ctx), err)
}
