package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/s3"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/volume/protect"
	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// filesPerResponse keeps a response far below the size limit of a message.
const filesPerResponse = 1000

// Scheduler accesses the destination of the backup schedule.
type Scheduler interface {
	// Run stores a backup now.
	Run(ctx context.Context) (*backuppb.RunBackupScheduleResponse, error)
	// List returns the cluster's backups.
	List(ctx context.Context) ([]*backuppb.File, error)
}

// RunBackupSchedule stores a backup at the schedule's destination.
func (s *Server) RunBackupSchedule(ctx context.Context, r *backuppb.RunBackupScheduleRequest) (*backuppb.RunBackupScheduleResponse, error) {
	resp, err := s.Scheduler.Run(ctx)
	if err == nil && r.GetAcknowledge() { // after the backup, whose survey may have found more
		_, err = once.Write[string]{Decide: acknowledge, Answer: once.ID}.Do(ctx, s.Store)
	}
	return resp, err
}

func acknowledge(st *state.State) (*raftpb.Change, error) {
	b := st.Cluster().GetBackups()
	other := b.GetSurvey().GetOtherFile()
	return state.RecordBackupSurvey(b.GetVersion(), &clusterpb.BackupSurvey{OtherFile: other, AcknowledgedFile: other, AcknowledgedIndex: st.Index}),
		feature.BackupSurveys.Require(st.Cluster(), "an acknowledgment")
}

// ListBackups sends the backups at the schedule's destination.
func (s *Server) ListBackups(_ *backuppb.ListBackupsRequest, out backuppb.BackupService_ListBackupsServer) error {
	files, err := s.Scheduler.List(out.Context())
	if err != nil {
		return err
	}
	for page := range slices.Chunk(files, filesPerResponse) {
		if err := out.Send(&backuppb.ListBackupsResponse{Files: page}); err != nil {
			return err
		}
	}
	return nil
}

// SetBackupSchedule replaces or removes the schedule. Removing a schedule that does not exist
// returns NotFound.
func (s *Server) SetBackupSchedule(ctx context.Context, r *backuppb.SetBackupScheduleRequest) (*backuppb.SetBackupScheduleResponse, error) {
	var hazards []string
	return once.Write[*backuppb.SetBackupScheduleResponse]{
		Decide: func(st *state.State) (change *raftpb.Change, err error) {
			if change, hazards, err = planSchedule(st, r); err != nil || !feature.Releases.In(st.Cluster()) {
				return change, err
			}
			now := time.Now()
			record := trackRetention(st.Cluster(), r, now)
			change.GetPutBackupSpec().Retention = record
			if r.GetSpec() == nil {
				change.GetPutBackupSpec().LastRecipients = st.Cluster().GetBackups().GetSpec().GetRecipients()
				change = format.Strip(st.Cluster(), change)
			}
			if w := retention.WaitOf(record, now); len(w) > 0 && r.GetSpec() != nil {
				hazards = append(hazards, "the shorter retention "+w.Notice(retention.ApplyClusterCommand))
			}
			return change, nil
		},
		Answer: func(st *state.State, _ string) (*backuppb.SetBackupScheduleResponse, error) {
			if s.Inspector != nil {
				hazards = append(hazards, s.Inspector.Hazards(ctx)...)
			}
			hazards = append(hazards, protect.ScheduleWarnings(st)...)
			b := st.Cluster().GetBackups()
			return &backuppb.SetBackupScheduleResponse{Schedule: b, Hazards: hazards, KeyRotated: b != nil && b.GetVersion() == st.Secrets().GetBackupKeyIndex()}, nil
		},
	}.Do(ctx, s.Store)
}

// trackRetention returns the record of the cluster's retention after a request.
func trackRetention(c *clusterpb.Cluster, r *backuppb.SetBackupScheduleRequest, now time.Time) *clusterpb.RetentionRecord {
	record := c.GetBackupRetention()
	if old := c.GetBackups().GetSpec(); record == nil && old != nil { // a schedule from an earlier state format
		record = retention.Track(nil, policy.ClusterHistory(old), false, now)
	}
	if r.GetApplyRetention() && r.GetSpec() != nil {
		record = nil
	}
	return retention.Track(record, policy.ClusterHistory(r.GetSpec()), false, now)
}

func check(st *state.State, spec *clusterpb.BackupSpec) error {
	switch {
	case spec.GetRetention() != nil:
		return cmp.Or(backup.ValidateSpec(spec), feature.BackupRetention.Require(st.Cluster(), "a schedule with retention rules"), checkSecret(st, spec))
	case spec.GetVolumes():
		return cmp.Or(backup.ValidateSpec(spec), feature.VolumeProtection.Require(st.Cluster(), "a backup of volumes"), checkSecret(st, spec))
	case spec != nil:
		return cmp.Or(backup.ValidateSpec(spec), feature.BackupSchedule.Require(st.Cluster(), "a backup schedule"), checkSecret(st, spec))
	case st.Cluster().GetBackups() == nil:
		return errdefs.ErrNotFound.WithMessage("there is no backup schedule")
	}
	return nil
}

func checkSecret(st *state.State, spec *clusterpb.BackupSpec) error {
	name := spec.GetS3Secret()
	switch content, exists := state.BackupSecret(st, spec); {
	case name == "":
	case !exists:
		return fmt.Errorf("there is no secret %s: %w", text.Quote(name), errdefs.ErrNotFound)
	case len(content) == 0:
		return fmt.Errorf("secret %s has a driver: the access key must be in a secret stored in the cluster: %w", name, errdefs.ErrInvalidArgument)
	default:
		if _, err := s3.ParseKey(content); err != nil {
			return fmt.Errorf("secret %s contains no access key: %w: %w", name, err, errdefs.ErrInvalidArgument)
		}
	}
	return nil
}
