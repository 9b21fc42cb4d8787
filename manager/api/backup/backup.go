// Package backup handles requests for cluster backups and the backup schedule.
package backup

import (
	"context"
	"io"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/manager/api/once"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
)

// Taker is the manager that takes a backup.
type Taker struct {
	Hostname, Version string
	Log               *slog.Logger
}

// send streams an archive. A state is immutable, so writes can continue meanwhile.
func (t Taker) send(out grpc.ServerStreamingServer[backuppb.Chunk], st *state.State, stale bool) error {
	// Log before sending: the archive starts with the cluster's keys, so even a partial backup discloses them.
	t.Log.Info("sending a backup", "to", call.From(out.Context()).String(), "index", st.Index, "stale", stale)
	return chunk.Send(func(data []byte) error { return out.Send(&backuppb.Chunk{Data: data}) }, func(w io.Writer) error {
		return backup.Write(w, st, backup.Origin{Time: time.Now(), Hostname: t.Hostname, MusterVersion: t.Version, Stale: stale})
	})
}

// Server implements BackupService.
type Server struct {
	backuppb.UnimplementedBackupServiceServer

	Store     once.Store
	Taker     Taker
	Scheduler Scheduler
	// Inspector describes the settings of the destination that endanger the backups. It may be nil.
	Inspector interface {
		Hazards(context.Context) []string
	}
}

// CreateBackup sends the leader's state. That state is current, because a quorum confirms the leader
// before any call reaches its handler.
func (s *Server) CreateBackup(_ *backuppb.CreateBackupRequest, out backuppb.BackupService_CreateBackupServer) error {
	return s.Taker.send(out, s.Store.State(), false)
}

// ListUnprotected returns the data that has no backup.
func (s *Server) ListUnprotected(context.Context, *backuppb.ListUnprotectedRequest) (*backuppb.ListUnprotectedResponse, error) {
	return backup.Unprotected(s.Store.State()), nil
}

// StaleServer implements StaleBackupService.
type StaleServer struct {
	backuppb.UnimplementedStaleBackupServiceServer

	// Recorded returns the state stored on this node's disk.
	Recorded func(context.Context) (*state.State, error)
	Taker    Taker
}

// CreateStaleBackup reads the state from disk, because the in-memory state may be behind. The in-memory state lags in
// two cases. A manager that started without a quorum has applied none of its log. A follower may not have been
// notified yet that its last entries were committed.
func (s *StaleServer) CreateStaleBackup(_ *backuppb.CreateStaleBackupRequest, out backuppb.StaleBackupService_CreateStaleBackupServer) error {
	st, err := s.Recorded(out.Context())
	if err != nil {
		return err
	}
	return s.Taker.send(out, st, true)
}
