package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// ListVolumeBackupFiles relays the entries that this manager's node reads from the repository.
func (s *Scheduler) ListVolumeBackupFiles(r *backuppb.ListVolumeBackupFilesRequest, out backuppb.VolumeBackupService_ListVolumeBackupFilesServer) error {
	ctx, st := out.Context(), s.cfg.Store.State()
	repo, id, err := s.locateFile(ctx, st, r)
	if err != nil {
		return err
	}
	request := &nodepb.ListBackupFilesRequest{Repository: repo, BackupId: id, Path: r.GetPath(), Recursive: r.GetRecursive()}
	return repository.Relay(ctx, s.nodes, s.self(st), nodepb.RepositoryServiceClient.ListBackupFiles, request, func(page *nodepb.ListBackupFilesResponse) error {
		return out.Send(&backuppb.ListVolumeBackupFilesResponse{Files: page.GetFiles()})
	})
}

// ReadVolumeBackupFile relays the content that this manager's node reads from the repository.
func (s *Scheduler) ReadVolumeBackupFile(r *backuppb.ReadVolumeBackupFileRequest, out backuppb.VolumeBackupService_ReadVolumeBackupFileServer) error {
	ctx, st := out.Context(), s.cfg.Store.State()
	repo, id, err := s.locateFile(ctx, st, r)
	if err != nil {
		return err
	}
	request := &nodepb.ReadBackupFileRequest{Repository: repo, BackupId: id, Path: r.GetPath()}
	return repository.Relay(ctx, s.nodes, s.self(st), nodepb.RepositoryServiceClient.ReadBackupFile, request, func(part *nodepb.ReadBackupFileResponse) error {
		return out.Send(&backuppb.ReadVolumeBackupFileResponse{File: part.GetFile(), Data: part.GetData()})
	})
}

// fileRequest names a path in a backup of a volume.
type fileRequest interface {
	GetName() string
	GetBackup() string
	GetPath() string
}

// locateFile validates a request, and returns the repository and the full ID of its backup.
func (s *Scheduler) locateFile(ctx context.Context, st *state.State, r fileRequest) (_ *nodepb.Repository, id string, _ error) {
	name, ref := r.GetName(), r.GetBackup()
	if name == state.ImageBackups || ref == "" {
		return nil, "", errtext.Invalidf("specify a volume and one of its backups")
	}
	if _, err := restic.CleanPath(r.GetPath()); err != nil {
		return nil, "", err
	}
	repo, err := repository.ToRead(st, name)
	if err != nil {
		return nil, "", err
	}
	list, err := s.list(ctx, s.self(st), repo)
	list = slices.DeleteFunc(list, func(b *nodepb.RepositoryBackup) bool { return !retention.Matches(b, ref) })
	switch listed := fmt.Sprintf(`"muster volume backups ls %s" lists them`, name); {
	case err != nil:
		return nil, "", err
	case len(list) == 0:
		return nil, "", errdefs.ErrNotFound.WithMessage(fmt.Sprintf("%s is not among the backups of volume %s: %s", text.Quote(ref), name, listed))
	case len(list) > 1 && !retention.AreAttempts(list, ref):
		return nil, "", errtext.Invalidf("%s matches %d backups of volume %s: %s", text.Quote(ref), len(list), name, listed)
	}
	return repo, list[len(list)-1].GetId(), nil
}
