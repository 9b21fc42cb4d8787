package volumes

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/restic"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// BackupServer implements the methods of RepositoryService for the volumes of a store.
type BackupServer struct {
	nodepb.UnimplementedRepositoryServiceServer

	Store        *Store
	Repositories restic.Engine
	// Hostname is the node's name.
	Hostname string
}

// CheckSpace returns an error if writing that many bytes would leave too little of the disk for the workloads.
func (s BackupServer) CheckSpace(bytes int64) error { return s.Store.checkSpace(bytes) }

// BackUpVolumes implements RepositoryService.
func (s BackupServer) BackUpVolumes(r *nodepb.BackUpVolumesRequest, stream nodepb.RepositoryService_BackUpVolumesServer) error {
	ctx := stream.Context()
	var names []string
	for _, v := range r.GetVolumes() {
		names = append(names, v.GetName())
	}
	c, err := s.Store.capture(ctx, names, forBackup, r.GetMaxPause().AsDuration())
	if err != nil {
		return err
	}
	defer c.Release()
	for _, v := range r.GetVolumes() {
		name := v.GetName()
		description := &nodepb.RepositoryBackup{
			At: timestamppb.New(c.At), Hostname: s.Hostname, CaptureId: c.ID, Group: names, Series: v.GetSeries(),
			VolumeSpec: s.Store.named(name).report().GetSpec(), Consistency: c.Consistency,
		}
		b, err := s.Repositories.Backup(ctx, v.GetRepository(), c.Dir(name), description, func(done, total int64) error {
			return stream.Send(&nodepb.BackUpVolumesResponse{Progress: &nodepb.RepositoryProgress{Name: name, DoneBytes: done, TotalBytes: total}})
		})
		if err := stream.Send(&nodepb.BackUpVolumesResponse{Result: restic.Result(name, b, err), Pause: durationpb.New(c.Pause)}); err != nil {
			return err
		}
	}
	return nil
}

// TrimBackupStaging implements RepositoryService.
func (s BackupServer) TrimBackupStaging(_ context.Context, r *nodepb.TrimBackupStagingRequest) (_ *nodepb.TrimBackupStagingResponse, err error) {
	for _, name := range s.Store.staged(forBackup) {
		if !slices.Contains(r.GetKeep(), name) {
			err = errors.Join(err, s.Store.dropStaging(name, forBackup))
		}
	}
	return &nodepb.TrimBackupStagingResponse{}, err
}
