package backups

import (
	"context"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/s3"
	"github.com/muster/muster/internal/volume/lineage"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/raftstore/state"
)

var errNoSchedule = errdefs.ErrNotFound.WithMessage(`there is no backup schedule: create one with "muster swarm backup schedule set"`)

// Run stores a backup at the schedule's destination now, and records it like a scheduled one. A failure is returned
// but not recorded. A recorded failure would trigger the scheduler's retry. That retry would find the last scheduled
// backup and wrongly report a success.
func (s *Scheduler) Run(ctx context.Context) (*backuppb.RunBackupScheduleResponse, error) {
	st, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer s.turn.Release(1)
	b := st.Cluster().GetBackups()
	if b == nil {
		return nil, errNoSchedule
	}
	stored, err := s.take(ctx, st, requested)
	if err != nil {
		return nil, s.destinationError(ctx, st, err)
	}
	a := s.outcome(stored, nil)
	return &backuppb.RunBackupScheduleResponse{Attempt: a, Destination: b.GetSpec().GetDestination()},
		s.cfg.Store.Propose(ctx, state.RecordBackup(b.GetVersion(), a))
}

// List returns the cluster's backups at the schedule's destination.
func (s *Scheduler) List(ctx context.Context) (files []*backuppb.File, _ error) {
	l, err := s.list(ctx)
	for _, f := range l.backups {
		files = append(files, &backuppb.File{Name: f.String(), SizeBytes: f.SizeBytes, OtherCluster: l.origin(f) == lineage.Other})
	}
	return files, err
}

// destinationError strips the error kind (such as Unavailable) from err, so that a client does not retry as if the
// leader had failed.
func (s *Scheduler) destinationError(ctx context.Context, st *state.State, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	stripped := errtext.Preconditionf("%s on %s: %s", st.Cluster().GetBackups().GetSpec().GetDestination(), s.cfg.Hostname, errtext.Brief(err))
	if s3.IsKeyRejected(err) {
		return call.WithReason(stripped, s3.KeyRejected)
	}
	return stripped
}
