package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// foreignVolume returns a volume of another cluster.
func foreignVolume(st *state.State, foreign *controlpb.ForeignBackups, name string) (*controlpb.ForeignBackups_Volume, error) {
	if err := feature.StackRestores.Require(st.Cluster(), "a restore from the backups of another cluster"); err != nil {
		return nil, err
	}
	for _, v := range foreign.GetVolumes() {
		switch r := v.GetRepository(); {
		case v.GetSet().GetName() != name:
		case r.GetOrigin().GetDestination() == "" || len(r.GetLocations()) == 0:
			return nil, errtext.Invalidf("the request has no location for the backups of volume %s", text.Quote(name))
		default:
			return v, nil
		}
	}
	return nil, errdefs.ErrNotFound.WithMessage(fmt.Sprintf("the other cluster has no backup of volume %s", text.Quote(name)))
}

// listFor lists the backups of a volume that a request permits.
func (s *Restorer) listFor(ctx context.Context, st *state.State, r *controlpb.StartRestoreRequest, name string) (l listing, err error) {
	if r.GetForeign() != nil {
		l, err = s.listForeign(ctx, st, r.GetForeign(), name)
	} else {
		l, err = s.list(ctx, st, s.cfg.Store.ID(), name)
	}
	if r.GetBefore() != nil && name == r.GetName() { // the other volumes follow from its capture
		l.backups = slices.DeleteFunc(l.backups, func(b *nodepb.RepositoryBackup) bool { return !b.GetAt().AsTime().Before(r.GetBefore().AsTime()) })
	}
	return l, err
}

// listForeign reads a repository of another cluster. It uses none of this cluster's records, because a volume with the
// same name is unrelated.
func (s *Restorer) listForeign(ctx context.Context, st *state.State, foreign *controlpb.ForeignBackups, name string) (listing, error) {
	v, err := foreignVolume(st, foreign, name)
	if err != nil {
		return listing{}, err
	}
	self, _ := st.Node(s.cfg.Store.ID())
	all, err := s.nodes.List(ctx, self, repository.At(v.GetRepository()))
	if err != nil {
		return listing{}, err
	}
	text.CleanMessage(&nodepb.ListRepositoryResponse{Backups: all})
	l := listing{foreign: v}
	if len(all) > 0 && restic.Unreadable(all[0]) {
		l.unreadable = all[0].GetId()
	}
	l.backups, l.others = byLine(foreign.GetRecovery(), slices.DeleteFunc(all, restic.Unreadable), v.GetSet(), nil)
	return l.withLines(), nil
}

// backupSet returns the records of the cluster that has stored a listing's backups.
func (l listing) backupSet(st *state.State, name string) *clusterpb.BackupSet {
	if l.foreign != nil {
		return l.foreign.GetSet()
	}
	set, _ := state.BackupSet(st, name)
	return set
}

// sourceOf returns the repository that a volume's restore reads.
func sourceOf(st *state.State, v *clusterpb.Volume) (*nodepb.Repository, error) {
	if foreign := st.Secrets().GetForeignRepositories()[v.GetId()]; foreign != nil {
		return repository.At(foreign), nil
	}
	return repositoryOf(st, v.GetRestore().GetSource(), v.GetRestore().GetFromOrigin())
}
