// Package restore restores volumes and images from their backups. It runs on the leader. See DESIGN.md.
package restore

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/job"
	"github.com/muster/muster/manager/internal/volume/repository"
	"github.com/muster/muster/manager/internal/volume/standby"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/event"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// pollPeriod is the interval at which a restore in progress is compared with the nodes and tasks.
	pollPeriod = 200 * time.Millisecond
	// reportPeriod is the interval at which the state is checked for a node's report of the installed volumes.
	reportPeriod = 10 * time.Millisecond
	// retryMin and retryMax limit the delay before an automatic restore is repeated.
	retryMin, retryMax = 5 * time.Second, 2 * time.Minute
)

// Config configures a Restorer. All fields are required.
type Config struct {
	Store *raftstore.Store
	// Grantors reports the leases of volumes.
	Grantors standby.Grantors
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
	Log  *slog.Logger
}

// Restorer carries out the restores in the state, and implements the calls of RestoreService for volumes.
type Restorer struct {
	controlpb.UnimplementedRestoreServiceServer

	cfg    Config
	runner *job.Runner
	nodes  *repository.Client
	// Restores select their nodes one at a time, so that each selection accounts for the earlier ones.
	placement, downloads *semaphore.Weighted
}

// New returns a restorer that does nothing until Lead is called.
func New(cfg Config) *Restorer {
	return &Restorer{
		cfg: cfg, runner: job.NewRunner(cfg.Store, cfg.Log, state.KindVolume), nodes: &repository.Client{Dial: cfg.Node},
		placement: semaphore.NewWeighted(1), downloads: job.NewLimit(),
	}
}

// Lead carries out restores until the term ends, and then returns nil.
func (s *Restorer) Lead(term context.Context) error {
	s.runner.Lead(event.ByComponent(term, "restores"), s.plan)
	return nil
}

// plan returns the next job of each restore. A change that follows from the state has its own queue, so that it can
// interrupt a step or its retry delay.
func (s *Restorer) plan(st *state.State) (jobs []job.Job, again time.Duration) {
	if st.Secrets().GetDataRestore() != nil {
		jobs = append(jobs, job.Job{Queue: state.ImageBackups, Run: s.finishRecovery})
	}
	for restoreID, op := range activeOperations(st) {
		j := job.Job{Queue: restoreID, Retry: wait.Jittered(retryMin, retryMax)}
		switch change := op.next(st); {
		case change != nil:
			j = job.Job{Queue: "record " + restoreID, Retry: wait.Exact(pollPeriod, retryMin)}
			j.Run = func(ctx context.Context) error { return s.propose(ctx, change) }
		case op.isPending(st):
			j.Run = func(ctx context.Context) error { return s.start(ctx, op) }
		default:
			j.Run = func(ctx context.Context) error { return s.advance(ctx, op) }
		}
		jobs, again = append(jobs, j), pollPeriod
	}
	return jobs, again
}

// start gives a pending restore a node. If there is none, it waits a second.
func (s *Restorer) start(ctx context.Context, op operation) error {
	if err := s.placement.Acquire(ctx, 1); err != nil {
		return err
	}
	err := s.propose(ctx, op.start(s.cfg.Store.State(), time.Now()))
	s.placement.Release(1)
	if op.isPending(s.cfg.Store.State()) {
		wait.Sleep(ctx, time.Second)
	}
	return err
}

// advance runs the step of a restore's phase until its records change. It fails unless the restore has moved on.
func (s *Restorer) advance(ctx context.Context, op operation) error {
	ctx, stop := s.runner.While(ctx, op.checkCurrent)
	defer stop()
	err := s.propose(ctx, s.step(ctx, op))
	if st := s.cfg.Store.State(); op.checkCurrent(st) == nil || op.isPending(st) {
		return cmp.Or(err, errors.New("the attempt has failed"))
	}
	return nil
}

// propose commits a change, unless it is nil or ctx is done.
func (s *Restorer) propose(ctx context.Context, change *raftpb.Change) error {
	if change == nil || ctx.Err() != nil {
		return nil //nolint:nilerr // a canceled step has no outcome to record
	}
	return s.cfg.Store.Propose(ctx, change)
}

// view returns a restore with its progress.
func (s *Restorer) view(st *state.State, name string, r *clusterpb.VolumeRestore) *controlpb.RestoreView {
	p := s.nodes.Progress(name)
	return &controlpb.RestoreView{Name: name, Restore: r, Hostname: state.NodeName(st, r.GetNodeId()), DoneBytes: p.GetDoneBytes(), TotalBytes: p.GetTotalBytes()}
}
