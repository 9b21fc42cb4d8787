// Package status gathers the facts for "backup status" on the leader. It reads the destination for each request, because
// the state can record backups that are gone.
package status

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/exposure"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/page"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore"
	statebackup "github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
)

// destinationTimeout limits the listing of the cluster's own backups.
const destinationTimeout = 20 * time.Second

// Server implements BackupStatusService. All fields are required.
type Server struct {
	backuppb.UnimplementedBackupStatusServiceServer

	Store    *raftstore.Store
	Findings whypb.FindingServiceServer
	// StateBackups lists the cluster's backups at the destination.
	StateBackups func(context.Context) ([]*backuppb.File, error)
	// Survey completes volumes with their backups.
	Survey func(context.Context, *state.State, []exposure.Volume)
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
}

// ListExposures returns all rows. The guard removes those that the caller may not read.
func (s *Server) ListExposures(ctx context.Context, _ *backuppb.ListExposuresRequest) (*backuppb.ListExposuresResponse, error) {
	st := s.Store.State()
	unprotected := statebackup.Unprotected(st)
	inv := exposure.Inventory{Schedule: st.Cluster().GetBackups(), Nodes: slices.Collect(st.Nodes()), Unprotected: unprotected.GetItems()}
	var (
		queries     sync.WaitGroup
		standalone  []*backuppb.Exposure
		found       *whypb.ListFindingsResponse
		errFindings error
	)
	queries.Go(func() { standalone = s.containerBinds(ctx, slices.Collect(st.Nodes())) })
	queries.Go(func() { found, errFindings = s.Findings.ListFindings(ctx, &whypb.ListFindingsRequest{}) })
	err := s.readBackups(ctx, st, &inv)
	queries.Wait()
	if err := cmp.Or(ctx.Err(), err, errFindings); err != nil {
		return nil, err
	}
	inv.Findings, inv.Now = found.GetFindings(), time.Now()
	return &backuppb.ListExposuresResponse{Exposures: append(exemptBinds(st, inv.Rows()), standalone...), Omitted: unprotected.GetOmitted()}, nil
}

// readBackups adds the volumes and the content of the destination to an inventory.
func (s *Server) readBackups(ctx context.Context, st *state.State, inv *exposure.Inventory) error {
	volumes := &volumeapi.Server{Store: s.Store, Node: s.Node}
	views, err := page.All(func(token string) ([]*controlpb.VolumeView, string, error) {
		r, err := volumes.ListVolumes(ctx, &controlpb.ListVolumesRequest{PageToken: token})
		return r.GetVolumes(), r.GetNextPageToken(), err
	})
	for _, v := range views {
		inv.Volumes = append(inv.Volumes, exposure.Volume{View: v})
	}
	if err != nil || inv.Schedule == nil {
		return err
	}
	newest, err := s.newestStateBackup(ctx)
	if newest.ClusterID != "" {
		inv.StateBackupAt = timestamppb.New(newest.At)
		inv.StateBackupMissing = newest.Index < s.expectedIndex(st)
	}
	if inv.DestinationErr = err; err == nil {
		s.Survey(ctx, st, inv.Volumes)
	}
	return nil
}

// newestStateBackup returns the name of the cluster's newest backup, or the zero value.
func (s *Server) newestStateBackup(ctx context.Context) (newest backup.FileName, _ error) {
	ctx, cancel := context.WithTimeout(ctx, destinationTimeout)
	defer cancel()
	files, err := s.StateBackups(ctx)
	for _, f := range files {
		name, _ := backup.ParseFileName(f.GetName())
		if isLater := cmp.Or(name.At.Compare(newest.At), cmp.Compare(name.Index, newest.Index)) > 0; isLater && !f.GetOtherCluster() {
			newest = name
		}
	}
	return newest, err
}

// expectedIndex returns the log index of the last backup that the cluster has recorded, or 0 if this manager may be
// unable to see that file. Each manager may have a directory of its own, unless the volumes are backed up there too.
func (s *Server) expectedIndex(st *state.State) uint64 {
	b := st.Cluster().GetBackups()
	self, _ := st.Node(s.Store.ID())
	last, _ := backup.ParseFileName(b.GetLastSuccess().GetName())
	isShared := b.GetSpec().GetS3Secret() != "" || b.GetSpec().GetVolumes()
	isVisible := isShared || b.GetLastSuccess().GetHostname() == self.GetDescription().GetHostname()
	if !isVisible || last.Index < st.Cluster().GetRecovery().GetEpoch() {
		return 0
	}
	return last.Index
}
