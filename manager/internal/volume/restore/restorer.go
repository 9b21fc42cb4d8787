// Package restore restores volumes and images from their backups. It runs on the leader. See DESIGN.md.
package restore

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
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
	// maxDownloads limits the concurrent downloads of volumes, each of which runs restic on a node.
	maxDownloads = 4
)

// Config configures a Restorer. All fields are required.
type Config struct {
	Store *raftstore.Store
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
	Log  *slog.Logger
}

// Restorer carries out the restores in the state, and implements RestoreService.
type Restorer struct {
	controlpb.UnimplementedRestoreServiceServer

	cfg       Config
	downloads *semaphore.Weighted

	mu       sync.Mutex
	progress map[string]*nodepb.RepositoryProgress // by volume, or state.ImageBackups
}

// New returns a restorer that does nothing until Lead is called.
func New(cfg Config) *Restorer {
	return &Restorer{cfg: cfg, downloads: semaphore.NewWeighted(maxDownloads), progress: make(map[string]*nodepb.RepositoryProgress)}
}

// Lead carries out restores until the term ends, and then returns nil.
func (s *Restorer) Lead(term context.Context) error {
	term = event.ByComponent(term, "restores")
	changed := s.cfg.Store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindVolume })
	defer changed.Close()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.finishRecovery(term) })
	runs := make(map[string]*run)
	for term.Err() == nil {
		s.reconcile(term, runs, &running)
		var poll <-chan time.Time
		if len(runs) > 0 {
			poll = time.After(pollPeriod)
		}
		select {
		case <-term.Done():
		case <-poll:
		case <-changed.C:
			changed.Take()
		}
	}
	return nil
}

// run is the leader's memory of a restore.
type run struct {
	job  job // as of the start of the current step; nil if there is none
	stop context.CancelFunc
	// A pending restore starts no earlier than notBefore.
	notBefore time.Time
	delays    *wait.Backoff
}

// reconcile advances each restore, and keeps one step running for each. Nodes are selected here, one restore at a time,
// so that each selection accounts for the earlier ones.
func (s *Restorer) reconcile(term context.Context, runs map[string]*run, running *sync.WaitGroup) {
	jobs := activeJobs(s.cfg.Store.State())
	for restoreID, r := range runs {
		j := jobs[restoreID]
		if r.job != nil && !r.job.equal(j) {
			r.stop()
			r.job = nil
			if j != nil && j.record().GetPhase() == volume.RestorePending {
				r.notBefore = time.Now().Add(r.delays.Next())
			}
		}
		if j == nil {
			delete(runs, restoreID)
		}
	}
	for _, restoreID := range slices.Sorted(maps.Keys(jobs)) {
		if runs[restoreID] == nil {
			runs[restoreID] = &run{delays: wait.Jittered(retryMin, retryMax)}
		}
		st, j, r := s.cfg.Store.State(), jobs[restoreID], runs[restoreID]
		switch change, pending := j.next(st), j.record().GetPhase() == volume.RestorePending; {
		case change != nil:
			s.propose(term, change)
		case pending && time.Now().After(r.notBefore):
			s.propose(term, j.start(st, time.Now()))
			r.notBefore = time.Now().Add(time.Second)
		case !pending && r.job == nil:
			var ctx context.Context
			ctx, r.stop = context.WithCancel(term)
			r.job = j
			running.Go(func() { s.propose(ctx, s.step(ctx, j)) })
		}
	}
}

// propose commits a change, which may be nil. It gives up if the change is rejected or ctx is done.
func (s *Restorer) propose(ctx context.Context, change *raftpb.Change) {
	for change != nil && ctx.Err() == nil {
		err := s.cfg.Store.Propose(ctx, change)
		if err == nil || ctx.Err() != nil || errdefs.IsConflict(err) || errdefs.IsNotFound(err) || errdefs.IsFailedPrecondition(err) {
			return
		}
		s.cfg.Log.WarnContext(ctx, "cannot record the progress of a restore: will retry", "err", err)
		wait.Sleep(ctx, retryMin)
	}
}

func (s *Restorer) onNode(st *state.State, nodeID string, f func(nodepb.RepositoryServiceClient) error) error {
	n, _ := st.Node(nodeID)
	conn, err := s.cfg.Node(nodeID, n.GetDescription().GetControlAddr())
	if err != nil {
		return err
	}
	defer conn.Close()
	switch err := f(nodepb.NewRepositoryServiceClient(conn)); {
	case call.IsUnknownMethod(err):
		return precondition("node %s cannot restore backups: upgrade it", lifecycle.NodeName(n))
	case err != nil:
		return fmt.Errorf("node %s: %w", lifecycle.NodeName(n), err)
	}
	return nil
}

// setProgress stores the progress of a download. nil deletes it.
func (s *Restorer) setProgress(name string, p *nodepb.RepositoryProgress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p == nil {
		delete(s.progress, name)
	} else {
		s.progress[name] = p
	}
}

// view returns a restore with its progress.
func (s *Restorer) view(st *state.State, name string, r *clusterpb.VolumeRestore) *controlpb.RestoreView {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.progress[name]
	return &controlpb.RestoreView{Name: name, Restore: r, Hostname: state.NodeName(st, r.GetNodeId()), DoneBytes: p.GetDoneBytes(), TotalBytes: p.GetTotalBytes()}
}
