package restore

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/repokey"
	"github.com/muster/muster/manager/internal/volume/application"
	"github.com/muster/muster/manager/internal/volume/definition"
	"github.com/muster/muster/manager/internal/volume/repository"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// lastWithServices is [application.LastWithServices] among all backups of the listing.
func (l listing) lastWithServices(b *nodepb.RepositoryBackup) *nodepb.RepositoryBackup {
	return application.LastWithServices(l.lines, b)
}

// definition returns the definition that last ran on a backup's data, and a note if it is from an earlier backup.
func (s Server) definition(ctx context.Context, st *state.State, r *controlpb.RestoreStackRequest) (_ definition.Definition, notes []string, _ error) {
	repo, keys, err := definitionSource(st, r)
	if err != nil {
		return definition.Definition{}, nil, err
	}
	b, err := s.readWithDefinition(ctx, repo, r.GetName(), r.GetBackup())
	if err == nil && application.HadNoServices(b) {
		b, err = s.readEarlier(ctx, repo, r, b)
		notes = []string{fmt.Sprintf("backup %.8s was taken while the stack had no services, so its services and secrets are those of backup %.8s, from %s",
			r.GetBackup(), b.GetId(), b.GetAt().AsTime().Format(time.RFC3339))}
	}
	if err != nil {
		return definition.Definition{}, nil, err
	}
	d, err := definition.In(b, keys)
	return d, notes, err
}

// readEarlier returns the result of [listing.lastWithServices], with its definition.
func (s Server) readEarlier(ctx context.Context, repo *nodepb.Repository, r *controlpb.RestoreStackRequest, b *nodepb.RepositoryBackup) (*nodepb.RepositoryBackup, error) {
	l, err := s.listFor(ctx, s.cfg.Store.State(), &controlpb.StartRestoreRequest{Name: r.GetName(), Foreign: r.GetForeign()}, r.GetName())
	if err != nil {
		return nil, err
	}
	return s.readWithDefinition(ctx, repo, r.GetName(), l.lastWithServices(b).GetId())
}

// readWithDefinition returns a backup with the entry that listings omit.
func (s Server) readWithDefinition(ctx context.Context, repo *nodepb.Repository, name, backupID string) (*nodepb.RepositoryBackup, error) {
	self, _ := s.cfg.Store.State().Node(s.cfg.Store.ID())
	if b, err := s.nodes.Read(ctx, self, repo, backupID); b != nil || err != nil {
		return b, err
	}
	return nil, fmt.Errorf("%s is not among the backups of volume %s: %w", text.Quote(backupID), name, errdefs.ErrNotFound)
}

func definitionSource(st *state.State, r *controlpb.RestoreStackRequest) (repo *nodepb.Repository, keys [][]byte, err error) {
	if r.GetForeign() != nil {
		v, err := foreignVolume(st, r.GetForeign(), r.GetName())
		return repository.At(v.GetRepository()), v.GetDefinitionKeys(), err
	}
	if repo, err = repository.ToRead(st, r.GetName()); err != nil {
		return nil, nil, err
	}
	keys, err = repokey.DefinitionKeys(st.Secrets(), r.GetName())
	return repo, keys, err
}
