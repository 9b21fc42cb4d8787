package volumes

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/held"
	"github.com/muster/muster/internal/volume/restic"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/volumes/internal/capture"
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
	if err := s.backUpInPlace(r, names, stream); !errors.Is(err, errHasWriter) {
		return err
	}
	c, err := s.Store.capture(ctx, names, forBackup, r.GetMaxPause().AsDuration())
	if err != nil {
		return err
	}
	defer c.Release()
	for _, v := range r.GetVolumes() {
		if err := stream.Send(s.upload(ctx, c, names, r, v, stream)); err != nil {
			return err
		}
	}
	return nil
}

// backUpInPlace backs up volumes without a writer. It sends no result before the last one, because a writer that starts
// meanwhile makes the caller repeat the whole group.
func (s BackupServer) backUpInPlace(r *nodepb.BackUpVolumesRequest, names []string, stream nodepb.RepositoryService_BackUpVolumesServer) error {
	var results []*nodepb.BackUpVolumesResponse
	err := s.Store.readInPlace(stream.Context(), names, func(ctx context.Context, c *capture.Capture) error {
		before, failed := s.Store.lastChange(ctx, names), false
		for _, v := range r.GetVolumes() {
			result := s.upload(ctx, c, names, r, v, stream)
			results, failed = append(results, result), failed || result.GetResult().GetErr() != ""
		}
		if failed && ctx.Err() == nil && s.Store.lastChange(ctx, names) != before {
			return errHasWriter
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.Store.mu.Lock()
	for _, name := range names {
		s.Store.unstaged[name] = true
	}
	s.Store.mu.Unlock()
	for _, result := range results {
		if err := stream.Send(result); err != nil {
			return err
		}
	}
	return nil
}

// upload stores one volume of a capture, sends the progress, and returns the result.
func (s BackupServer) upload(
	ctx context.Context, c *capture.Capture, group []string, r *nodepb.BackUpVolumesRequest, v *nodepb.BackUpVolumesRequest_Source,
	stream nodepb.RepositoryService_BackUpVolumesServer,
) *nodepb.BackUpVolumesResponse {
	name := v.GetName()
	description := &nodepb.RepositoryBackup{
		At: timestamppb.New(c.At), Hostname: s.Hostname, CaptureId: c.ID, Group: group, Series: v.GetSeries(),
		VolumeSpec: s.Store.named(name).report().GetSpec(), Consistency: c.Consistency, Manual: r.GetManual(), Name: r.GetName(),
		Application: v.GetApplication(), HeldSince: s.Store.heldSince(name),
	}
	b, err := s.Repositories.Backup(ctx, v.GetRepository(), c.Dir(name), description, func(done, total int64) error {
		return stream.Send(&nodepb.BackUpVolumesResponse{Progress: &nodepb.RepositoryProgress{Name: name, DoneBytes: done, TotalBytes: total}})
	})
	return &nodepb.BackUpVolumesResponse{Result: restic.Result(name, b, err), Pause: durationpb.New(c.Pause)}
}

// holdRecordedFor limits how long backups record a held snapshot. Without a limit, one failed update would keep every
// recovery waiting, and "backup status --exit-code" failing, long after the application has run on the later data.
const holdRecordedFor = 7 * 24 * time.Hour

// heldSince returns the time of the oldest recent held snapshot of a volume's current directory, or nil.
func (s *Store) heldSince(name string) *timestamppb.Timestamp {
	list, _ := s.snapshots(name) // a backup is better than none
	created := s.named(name).report().GetCreatedAt().AsTime()
	for _, v := range list {
		at := v.GetCreatedAt().AsTime()
		isRecent := at.After(created) && time.Since(at) < holdRecordedFor
		if v.GetHeld() && !held.IsSuperseded(v) && isRecent {
			return v.GetCreatedAt()
		}
	}
	return nil
}

// TrimBackupStaging implements RepositoryService. It keeps the copies that standby rounds use.
func (s BackupServer) TrimBackupStaging(_ context.Context, r *nodepb.TrimBackupStagingRequest) (_ *nodepb.TrimBackupStagingResponse, err error) {
	s.Store.mu.Lock()
	maps.DeleteFunc(s.Store.unstaged, func(name string, _ bool) bool { return !slices.Contains(r.GetKeep(), name) })
	s.Store.mu.Unlock()
	for _, name := range s.Store.staged(forBackup) {
		if !slices.Contains(r.GetKeep(), name) && s.Store.ordered(name).GetStandby() == nil {
			err = errors.Join(err, s.Store.dropStaging(name, forBackup))
		}
	}
	return &nodepb.TrimBackupStagingResponse{}, err
}
