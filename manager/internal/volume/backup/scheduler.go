// Package backup schedules the backups of volumes and images, applies their retention, and checks their
// repositories. It runs on the leader, and the nodes transfer the data. See DESIGN.md.
package backup

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/keylock"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/backups"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxRunning limits the concurrent jobs of each operation in the cluster.
	maxRunning = 4
	// longestSleep is the maximum duration of one wait, because timers ignore jumps of the wall clock.
	longestSleep = time.Minute
	// retryDelay follows a job whose outcome could not be recorded.
	retryDelay = 5 * time.Second
	// trimRetryDelay is added for a trim, whose failures are never recorded.
	trimRetryDelay = 15 * time.Minute
	// idleFactor is the minimum ratio of the time between two plans to the duration of one.
	idleFactor = 20
	// pollPeriod is how often a running job is compared with the state, and how often its progress is sent.
	pollPeriod = time.Second
)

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
	// locks has a key for each repository in use, and for each node that is sending a backup.
	locks keylock.Locks
	slots map[operation]*semaphore.Weighted

	mu sync.Mutex
	// progress has the running transfers, by the name of their repository.
	progress map[string]*nodepb.RepositoryProgress
}

// New returns a scheduler that starts no job until Lead is called.
func New(cfg Config) *Scheduler {
	return &Scheduler{cfg: cfg, progress: make(map[string]*nodepb.RepositoryProgress), slots: map[operation]*semaphore.Weighted{
		opBackUp: semaphore.NewWeighted(maxRunning), opCleanUp: semaphore.NewWeighted(maxRunning), opCheck: semaphore.NewWeighted(maxRunning),
	}}
}

// Lead runs the jobs that are due until the term ends, and then returns nil.
func (s *Scheduler) Lead(term context.Context) error {
	term = event.ByComponent(term, "backups")
	inputs := []state.Kind{state.KindCluster, state.KindSecrets, state.KindBackupSet, state.KindVolume, state.KindNode, state.KindService, state.KindStack}
	changed := s.cfg.Store.SubscribeTo(func(r state.Ref) bool { return slices.Contains(inputs, r.Kind) })
	defer changed.Close()
	running, finished := make(map[queue]bool), make(chan job)
	succeeded := make(map[queue]string) // the state has no record of a trim
	var inv *inventory
	var jobs []job
	for term.Err() == nil {
		started, delay, cost := time.Now(), longestSleep, time.Duration(0)
		if len(changed.Take()) > 0 || inv == nil {
			inv = takeInventory(s.cfg.Store.State())
			if len(inv.registrations(nil)) > 0 {
				s.backOff(term, s.Prepare(term))
				inv = nil
				continue
			}
			jobs = inv.jobs()
			cost = time.Since(started)
		}
		for _, j := range jobs {
			if j.due.After(started) {
				delay = min(delay, j.due.Sub(started))
			} else if !running[j.queue] && (j.operation != opTrim || succeeded[j.queue] != j.name) {
				running[j.queue] = true
				planned := inv
				go func() {
					if err := s.run(term, planned, j); err != nil {
						s.backOff(term, err)
						j.name = ""
					}
					finished <- j
				}()
			}
		}
		wait.Sleep(term, min(idleFactor*cost, longestSleep))
		select {
		case <-term.Done():
		case <-changed.C:
		case j := <-finished:
			delete(running, j.queue)
			succeeded[j.queue] = j.name
		case <-time.After(delay - time.Since(started)):
		}
	}
	for range running {
		<-finished
	}
	return nil
}

// run runs a job and records its outcome. It fails only if there is no outcome, or if that cannot be recorded.
func (s *Scheduler) run(ctx context.Context, inv *inventory, j job) (err error) {
	switch j.operation {
	case opBackUp:
		_, err = s.backUp(ctx, inv, inv.on(j.nodeID, []string{j.name})[0], true)
	case opCleanUp:
		err = s.cleanUp(ctx, j.name)
	case opCheck:
		_, err = s.check(ctx, j.name, samplePercent)
	case opTrim:
		if err = s.trim(ctx, j.nodeID); err != nil {
			wait.Sleep(ctx, trimRetryDelay)
		}
	}
	return err
}

func (s *Scheduler) backOff(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		s.cfg.Log.Info("a backup job was interrupted", "err", err)
		wait.Sleep(ctx, retryDelay)
	}
}

// nodeKey sorts after all names, so that the wait for a repository does not block the node.
func nodeKey(nodeID string) string { return "~" + nodeID }

// acquire locks the keys and takes a slot of the operation. It then confirms the leadership, so the state is current.
func (s *Scheduler) acquire(ctx context.Context, op operation, keys ...string) (release func(), err error) {
	var undo []func()
	release = func() {
		for _, f := range undo {
			f()
		}
	}
	for _, key := range slices.Sorted(slices.Values(keys)) {
		if err := s.locks.Lock(ctx, key); err != nil {
			release()
			return nil, err
		}
		undo = append(undo, func() { s.locks.Unlock(key) })
	}
	if err = s.slots[op].Acquire(ctx, 1); err == nil {
		undo = append(undo, func() { s.slots[op].Release(1) })
		err = s.cfg.Store.VerifyLeader(ctx)
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// while returns a context that is canceled once check fails, or the destination differs from that of the given state.
func (s *Scheduler) while(ctx context.Context, began *state.State, check func(*state.State) error) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	poll := func() {
		st := s.cfg.Store.State()
		if state.BackupLocation(st.Cluster()) != state.BackupLocation(began.Cluster()) {
			cancel(precondition("the backup destination was changed or removed"))
		} else if err := check(st); err != nil {
			cancel(err)
		}
	}
	poll()
	go func() {
		for wait.Sleep(ctx, pollPeriod) {
			poll()
		}
	}()
	return ctx, func() { cancel(nil) }
}

// onNode calls f with a client of a node. The error is never Unavailable, which clients would take for an election.
func (s *Scheduler) onNode(n *clusterpb.Node, f func(nodepb.RepositoryServiceClient) error) error {
	conn, err := s.cfg.Node(n.GetId(), n.GetDescription().GetControlAddr())
	if err == nil {
		defer conn.Close()
		err = f(nodepb.NewRepositoryServiceClient(conn))
	}
	switch {
	case errdefs.IsNotImplemented(err):
		return precondition("node %s runs an older version of muster: upgrade it", lifecycle.NodeName(n))
	case err != nil:
		return precondition("node %s: %s", lifecycle.NodeName(n), oneLine(err))
	}
	return nil
}

func (s *Scheduler) self(st *state.State) *clusterpb.Node {
	n, _ := st.Node(s.cfg.Self)
	return n
}
