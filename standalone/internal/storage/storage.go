// Package storage serves the node's volumes and disk usage to clients, with or without a cluster.
package storage

import (
	"context"

	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/worker/diskusage"
	"github.com/muster/muster/worker/volumes"
)

// Server implements StorageService.
type Server struct {
	standalonepb.UnimplementedStorageServiceServer

	Disk diskusage.Server
}

func (s Server) local() volumes.Local { return volumes.Local{Store: s.Disk.Volumes} }

func (s Server) data() volumes.Server { return volumes.Server{Store: s.Disk.Volumes, Standalone: true} }

// ListLocalVolumes lists the volumes on the disk.
func (s Server) ListLocalVolumes(context.Context, *standalonepb.ListLocalVolumesRequest) (*standalonepb.ListLocalVolumesResponse, error) {
	list, err := s.local().List()
	return &standalonepb.ListLocalVolumesResponse{Volumes: list}, err
}

// GetLocalVolume describes a volume.
func (s Server) GetLocalVolume(_ context.Context, r *standalonepb.GetLocalVolumeRequest) (*standalonepb.GetLocalVolumeResponse, error) {
	v, err := s.local().Get(r.GetName())
	return &standalonepb.GetLocalVolumeResponse{Volume: v}, err
}

// CreateLocalVolume creates a standalone volume.
func (s Server) CreateLocalVolume(ctx context.Context, r *standalonepb.CreateLocalVolumeRequest) (*standalonepb.CreateLocalVolumeResponse, error) {
	created, err := s.local().Ensure(ctx, r.GetSpec())
	if err != nil {
		return nil, err
	}
	if !created {
		return nil, call.ErrNameTaken("volume", r.GetSpec().GetName())
	}
	v, err := s.local().Get(r.GetSpec().GetName())
	return &standalonepb.CreateLocalVolumeResponse{Volume: v}, err
}

// RemoveLocalVolume deletes a volume that is not in use.
func (s Server) RemoveLocalVolume(_ context.Context, r *standalonepb.RemoveLocalVolumeRequest) (*standalonepb.RemoveLocalVolumeResponse, error) {
	return &standalonepb.RemoveLocalVolumeResponse{}, s.local().Remove(r.GetName())
}

// ExportVolume streams a volume as an archive.
func (s Server) ExportVolume(r *nodepb.ExportVolumeRequest, stream standalonepb.StorageService_ExportVolumeServer) error {
	return s.data().ExportVolume(r, stream)
}

// ImportVolume writes a volume from an archive.
func (s Server) ImportVolume(stream standalonepb.StorageService_ImportVolumeServer) error {
	return s.data().ImportVolume(stream)
}

// CreateVolumeSnapshot captures volumes.
func (s Server) CreateVolumeSnapshot(ctx context.Context, r *nodepb.CreateVolumeSnapshotRequest) (*nodepb.CreateVolumeSnapshotResponse, error) {
	return s.data().CreateVolumeSnapshot(ctx, r)
}

// ListVolumeSnapshots lists snapshots.
func (s Server) ListVolumeSnapshots(ctx context.Context, r *nodepb.ListVolumeSnapshotsRequest) (*nodepb.ListVolumeSnapshotsResponse, error) {
	return s.data().ListVolumeSnapshots(ctx, r)
}

// RemoveVolumeSnapshot deletes a snapshot.
func (s Server) RemoveVolumeSnapshot(ctx context.Context, r *nodepb.RemoveVolumeSnapshotRequest) (*nodepb.RemoveVolumeSnapshotResponse, error) {
	return s.data().RemoveVolumeSnapshot(ctx, r)
}

// RestoreVolumeSnapshot writes volumes from a snapshot.
func (s Server) RestoreVolumeSnapshot(ctx context.Context, r *nodepb.RestoreVolumeSnapshotRequest) (*nodepb.RestoreVolumeSnapshotResponse, error) {
	return s.data().RestoreVolumeSnapshot(ctx, r)
}

// ListLocalStandbys lists the standbys on the disk.
func (s Server) ListLocalStandbys(ctx context.Context, _ *standalonepb.ListLocalStandbysRequest) (*standalonepb.ListLocalStandbysResponse, error) {
	list, err := s.local().Standbys(ctx, true)
	return &standalonepb.ListLocalStandbysResponse{Standbys: list}, err
}

// RestoreLocalStandby turns standbys into volumes.
func (s Server) RestoreLocalStandby(ctx context.Context, r *standalonepb.RestoreLocalStandbyRequest) (*standalonepb.RestoreLocalStandbyResponse, error) {
	names, err := s.local().RestoreStandby(ctx, r.GetId(), r.GetTargets())
	return &standalonepb.RestoreLocalStandbyResponse{Volumes: names}, err
}

// RemoveLocalStandby deletes a standby.
func (s Server) RemoveLocalStandby(ctx context.Context, r *standalonepb.RemoveLocalStandbyRequest) (*standalonepb.RemoveLocalStandbyResponse, error) {
	return &standalonepb.RemoveLocalStandbyResponse{}, s.local().RemoveStandby(ctx, r.GetId())
}

// MeasureItems lists the items of a kind, with their sizes.
func (s Server) MeasureItems(r *systempb.MeasureItemsRequest, stream standalonepb.StorageService_MeasureItemsServer) error {
	return s.Disk.MeasureItems(r, stream)
}
