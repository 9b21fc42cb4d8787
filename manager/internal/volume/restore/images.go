package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/rehearsal"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// maxUnusedAttempts limits the attempts to restore images that only rollbacks need.
const maxUnusedAttempts = 10

// finishRecovery restores the images that the restore of the cluster has listed. It then deletes the origin's access
// key once no volume needs it. Only a recovery creates the record, so the record exists from the start of a term.
func (s *Restorer) finishRecovery(term context.Context) error {
	delays, attempts, notBefore := wait.Jittered(retryMin, retryMax), 0, time.Time{}
	for s.cfg.Store.State().Secrets().GetDataRestore() != nil {
		st := s.cfg.Store.State()
		next := proto.CloneOf(st.Secrets().GetDataRestore())
		next.Images = slices.DeleteFunc(next.GetImages(), func(i *clusterpb.NodeImage) bool {
			return isStored(st, i) || attempts >= maxUnusedAttempts && !isUsed(st, i)
		})
		switch self, _ := st.Node(s.cfg.Store.ID()); {
		case len(next.GetImages()) == 0 && rehearsal.Of(st.Cluster()) != nil: // keep the origin for later restores
		case len(next.GetImages()) == 0 && !slices.ContainsFunc(slices.Collect(st.Volumes()), needsOrigin):
			next = nil
		case len(next.GetImages()) > 0 && lifecycle.Connected(self) && time.Now().After(notBefore):
			next.ImagesErr = errtext.Brief(s.restoreImages(term, st, next))
			attempts++
			notBefore = time.Now().Add(delays.Next())
		}
		if !proto.Equal(next, st.Secrets().GetDataRestore()) {
			if err := s.propose(term, state.SetDataRestore(next)); err != nil {
				return err
			}
		}
		if !wait.Sleep(term, time.Second) {
			break
		}
	}
	return nil
}

func isStored(st *state.State, i *clusterpb.NodeImage) bool {
	return slices.ContainsFunc(slices.Collect(st.Nodes()), func(n *clusterpb.Node) bool {
		return reachable(st, n) && slices.ContainsFunc(n.GetImages(), func(other *clusterpb.NodeImage) bool { return other.GetDigest() == i.GetDigest() })
	})
}

func isUsed(st *state.State, i *clusterpb.NodeImage) bool {
	return slices.ContainsFunc(slices.Collect(st.Services()), func(svc *clusterpb.Service) bool {
		return pod.ReferenceTo(i, svc.GetSpec().GetTask(), svc.GetImages()) != ""
	})
}

// restoreImages restores images to the leader's node, because only a manager's tags resolve names. It removes from d the
// images that were never backed up.
func (s *Restorer) restoreImages(ctx context.Context, st *state.State, d *clusterpb.DataRestore) error {
	l, err := s.list(ctx, st, s.cfg.Store.ID(), state.ImageBackups)
	if err != nil {
		return err
	}
	d.Images = slices.DeleteFunc(d.GetImages(), func(i *clusterpb.NodeImage) bool {
		return !state.ImageBackedUp(st, i.GetDigest()) &&
			!slices.ContainsFunc(l.backups, func(b *nodepb.RepositoryBackup) bool { return b.GetImageDigest() == i.GetDigest() })
	})
	r, err := repositoryOf(st, state.ImageBackups, l.fromOrigin)
	if err != nil || len(d.GetImages()) == 0 {
		return err
	}
	defer s.nodes.SetProgress(state.ImageBackups, nil)
	var failed error
	self, _ := st.Node(s.cfg.Store.ID())
	request := &nodepb.RestoreImagesRequest{Repository: r, Images: d.GetImages()}
	err = repository.Stream(ctx, s.nodes, self, nodepb.RepositoryServiceClient.RestoreImages, request, func(resp *nodepb.RestoreImagesResponse) {
		s.nodes.SetProgress(state.ImageBackups, resp.GetProgress())
		if result := resp.GetResult(); result.GetErr() != "" {
			failed = fmt.Errorf("image %s: %s", result.GetName(), result.GetErr())
		}
	})
	return cmp.Or(err, failed)
}
