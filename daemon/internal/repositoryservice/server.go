// Package repositoryservice implements RepositoryService, which connects a node's volume and image stores to backup
// repositories. See internal/volume/restic/DESIGN.md.
package repositoryservice

import (
	"context"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/repokey"
	"github.com/muster/muster/internal/volume/restic"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker"
	"github.com/muster/muster/worker/volumes"
)

// Server implements RepositoryService.
type Server struct {
	volumes.BackupServer

	Images Images
	Worker *worker.Worker
}

// TestBackup implements RepositoryService.
func (s Server) TestBackup(r *nodepb.TestBackupRequest, stream nodepb.RepositoryService_TestBackupServer) error {
	return s.Worker.TestBackup(s.BackupServer, r, stream)
}

// ListRepository implements RepositoryService.
func (s Server) ListRepository(ctx context.Context, r *nodepb.ListRepositoryRequest) (*nodepb.ListRepositoryResponse, error) {
	backups, err := s.Repositories.List(ctx, r.GetRepository())
	for _, b := range backups {
		if b.GetId() != r.GetDefinitionOf() { // all definitions together could exceed the size limit of a response
			delete(b.GetApplication(), repokey.DefinitionEntry)
		}
	}
	return &nodepb.ListRepositoryResponse{Backups: backups}, err
}

// MarkRepository implements RepositoryService.
func (s Server) MarkRepository(ctx context.Context, r *nodepb.MarkRepositoryRequest) (*nodepb.MarkRepositoryResponse, error) {
	if len(r.GetMarks()) == 0 {
		return nil, errtext.Invalidf("the list of marks is empty")
	}
	return &nodepb.MarkRepositoryResponse{}, restic.Mark(ctx, s.Repositories, r.GetRepository(), r.GetMarks())
}

// PruneRepository implements RepositoryService.
func (s Server) PruneRepository(ctx context.Context, r *nodepb.PruneRepositoryRequest) (*nodepb.PruneRepositoryResponse, error) {
	return &nodepb.PruneRepositoryResponse{}, s.Repositories.Prune(ctx, r.GetRepository(), r.GetBackupIds())
}

// CheckRepository implements RepositoryService.
func (s Server) CheckRepository(ctx context.Context, r *nodepb.CheckRepositoryRequest) (*nodepb.CheckRepositoryResponse, error) {
	if r.GetReadPercent() > 100 {
		return nil, errtext.Invalidf("read_percent %d: use 0 to 100", r.GetReadPercent())
	}
	return &nodepb.CheckRepositoryResponse{}, s.Repositories.Check(ctx, r.GetRepository(), r.GetReadPercent())
}
