// Package backup schedules the backups of volumes and images, applies their retention, and checks their
// repositories. It runs on the leader, and the nodes transfer the data. See DESIGN.md.
package backup

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/manager/backups"
	"github.com/muster/muster/manager/internal/job"
	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/raftstore/state"
)

// pollPeriod is how often the progress of a backup is sent.
const pollPeriod = time.Second

// Config configures a Scheduler. All fields are required.
type Config struct {
	Store backups.Store
	// Cluster stores the cluster's backups.
	Cluster *backups.Scheduler
	// Self is this manager's node ID.
	Self string
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
	Log  *slog.Logger
}

// Scheduler runs the scheduled jobs, and implements VolumeBackupService.
type Scheduler struct {
	backuppb.UnimplementedVolumeBackupServiceServer

	cfg Config
	// runner has a lock for each repository in use, and for each node that is sending a backup.
	runner                      *job.Runner
	transfers, cleanups, checks *semaphore.Weighted
	nodes                       *repository.Client
}

// New returns a scheduler that starts no job until Lead is called.
func New(cfg Config) *Scheduler {
	inputs := []state.Kind{state.KindCluster, state.KindSecrets, state.KindBackupSet, state.KindVolume, state.KindNode, state.KindService, state.KindStack}
	return &Scheduler{
		cfg: cfg, runner: job.NewRunner(cfg.Store, cfg.Log, inputs...), nodes: &repository.Client{Dial: cfg.Node},
		transfers: job.NewLimit(), cleanups: job.NewLimit(), checks: job.NewLimit(),
	}
}

// Lead runs the jobs that are due until the term ends, and then returns nil.
func (s *Scheduler) Lead(term context.Context) error {
	term = event.ByComponent(term, "backups")
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { s.watchPresence(term) })
	s.runner.Lead(term, s.plan)
	return nil
}

// nodeKey sorts after all names, so that the wait for a repository does not block the node.
func nodeKey(nodeID string) string { return "~" + nodeID }

// while returns a context that is canceled once check fails, or the destination or key differs from the given state's.
func (s *Scheduler) while(ctx context.Context, began *state.State, check func(*state.State) error) (context.Context, func()) {
	return s.runner.While(ctx, func(st *state.State) error {
		if state.BackupLocation(st.Cluster()) != state.BackupLocation(began.Cluster()) {
			return errtext.Preconditionf("the backup destination was changed or removed")
		}
		if st.Secrets().GetBackupKeyIndex() != began.Secrets().GetBackupKeyIndex() {
			return errtext.Preconditionf("the backup key was replaced")
		}
		return check(st)
	})
}

func (s *Scheduler) self(st *state.State) *clusterpb.Node {
	n, _ := st.Node(s.cfg.Self)
	return n
}
