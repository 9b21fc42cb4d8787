// Package health reports whether the managers are healthy. Any manager can query all the others, so
// no leader is needed. The result is a pure function of their responses.
package health

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/manager/why/judge"
	"github.com/muster/muster/proto/call"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Server implements HealthService on a manager.
type Server struct {
	quorumpb.UnimplementedHealthServiceServer

	// Survey returns this manager's state, and a report on each manager.
	Survey func(context.Context) (*state.State, judge.Evidence, error)
}

// GetHealth queries the managers and assesses their health.
func (s *Server) GetHealth(ctx context.Context, _ *quorumpb.GetHealthRequest) (*quorumpb.GetHealthResponse, error) {
	st, evidence, err := s.Survey(ctx)
	if err != nil {
		return nil, err
	}
	if len(evidence.Voters) == 0 {
		return nil, fmt.Errorf("this manager has not received the cluster's state yet: try another manager: %w", errdefs.ErrFailedPrecondition)
	}
	return Assess(st, evidence, time.Now()), nil
}

// Worker implements HealthService on a worker, which is not allowed to query managers.
type Worker struct {
	quorumpb.UnimplementedHealthServiceServer

	// Managers returns the managers' addresses.
	Managers func() []string
}

// GetHealth returns an error that lists the managers to call instead.
func (w *Worker) GetHealth(context.Context, *quorumpb.GetHealthRequest) (*quorumpb.GetHealthResponse, error) {
	return nil, call.ErrOnWorker(strings.Join(w.Managers(), ", "), errdefs.ErrFailedPrecondition)
}

// ReplicaOf describes a manager's copy of the log. It does not block on raft or the disk.
func ReplicaOf(s *raftstore.Store) *quorumpb.Replica {
	stats := raftstore.StatsOf(s)
	r := &quorumpb.Replica{Term: stats.Term, AppliedIndex: s.State().Index, LogBytes: uint64(stats.LogBytes), DiskLatency: durationpb.New(stats.DiskLatency)}
	r.LeaderId, _ = s.Leader()
	if stats.DiskErr != nil {
		r.DiskError = stats.DiskErr.Error()
	}
	return r
}
