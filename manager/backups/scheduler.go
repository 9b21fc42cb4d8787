// Package backups takes a cluster's scheduled backups and deletes old ones. It runs on
// the leader.
package backups

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// longestSleep is the maximum duration of one wait, because timers ignore jumps of the wall clock.
	longestSleep = time.Minute
	// storeRetryDelay is the delay after a raft failure. A leader without a quorum soon steps down.
	storeRetryDelay = 5 * time.Second
	// maxErr is the maximum length of an error message in the state, in bytes.
	maxErr = 1 << 10
)

// Store is the part of the replicated state that the scheduler uses.
type Store interface {
	State() *state.State
	SubscribeTo(match func(state.Ref) bool) *raftstore.Subscription
	VerifyLeader(ctx context.Context) error
	Propose(ctx context.Context, changes ...*raftpb.Change) error
}

// Config configures a Scheduler. All fields except Prepare are required.
type Config struct {
	Store Store
	// Connect opens a connection to HOST:PORT of an S3 server or its proxy.
	Connect func(ctx context.Context, addr string) (net.Conn, error)
	// Hostname and Version identify this manager in backups.
	Hostname, Version string
	Log               *slog.Logger
	// Prepare makes the changes to the state that a backup should include.
	Prepare func(context.Context) error
}

// Scheduler takes backups while its manager is the leader.
type Scheduler struct {
	cfg   Config
	web   *http.Transport
	disks directoryQueue
	// turn is held while a backup is taken and recorded.
	turn *semaphore.Weighted
}

// New returns a scheduler that does nothing until Lead is called.
func New(cfg Config) *Scheduler {
	return &Scheduler{cfg: cfg, turn: semaphore.NewWeighted(1), web: &http.Transport{
		Proxy:       http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return cfg.Connect(ctx, addr) },
		// The handshake needs its own timeout, because a dial outlives the request that started it.
		TLSHandshakeTimeout: requestTimeout,
	}}
}

// Lead takes backups until the term ends, and then returns nil. An attempt is canceled when its
// schedule is replaced or removed, or when a CA rotation ends.
func (s *Scheduler) Lead(term context.Context) error {
	term = event.ByComponent(term, "backups")
	changed := s.cfg.Store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindCluster })
	defer changed.Close()
	for term.Err() == nil {
		version := s.schedule().GetVersion()
		ctx, stop := context.WithCancel(term)
		done := make(chan struct{})
		go func() {
			defer close(done)
			s.follow(ctx, version)
		}()
		for term.Err() == nil && s.schedule().GetVersion() == version {
			select {
			case <-term.Done():
			case <-changed.C:
				changed.Take()
			}
		}
		stop()
		<-done
	}
	return nil
}

func (s *Scheduler) schedule() *clusterpb.BackupSchedule {
	return s.cfg.Store.State().Cluster().GetBackups()
}

// follow runs the backup attempts for one version of the schedule.
func (s *Scheduler) follow(ctx context.Context, version uint64) {
	for ctx.Err() == nil {
		c := s.cfg.Store.State().Cluster()
		if c.GetBackups() == nil || c.GetBackups().GetVersion() != version {
			return
		}
		delay := time.Until(backup.NextAttemptIn(c))
		if delay <= 0 {
			if err := s.attempt(ctx, version); err != nil && ctx.Err() == nil {
				s.cfg.Log.Warn("could not take or record a scheduled backup", "err", err)
				delay = storeRetryDelay
			}
		}
		wait.Sleep(ctx, min(delay, longestSleep))
	}
}

// attempt takes a backup and records the outcome. It returns only raft and context errors.
func (s *Scheduler) attempt(ctx context.Context, version uint64) error {
	st, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer s.turn.Release(1)
	if st.Cluster().GetBackups().GetVersion() != version {
		return nil
	}
	stored, err := s.take(ctx, st, scheduled)
	if ctx.Err() != nil {
		return ctx.Err() // not a failure of the destination
	}
	return s.cfg.Store.Propose(ctx, state.RecordBackup(version, s.outcome(stored, err)))
}

// begin acquires s.turn and returns the state to back up. The caller must release s.turn unless begin fails.
func (s *Scheduler) begin(ctx context.Context) (*state.State, error) {
	if err := s.turn.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	if s.cfg.Prepare != nil {
		_ = s.cfg.Prepare(ctx) // a backup without these changes is better than none, and Cover adds another
	}
	// Confirm leadership first. A deposed leader would store a state that is missing acknowledged writes.
	if err := s.cfg.Store.VerifyLeader(ctx); err != nil {
		s.turn.Release(1)
		return nil, err
	}
	return s.cfg.Store.State(), nil
}

// outcome logs and returns the result of take.
func (s *Scheduler) outcome(stored file, err error) *clusterpb.BackupAttempt {
	a := &clusterpb.BackupAttempt{At: timestamppb.Now(), Hostname: s.cfg.Hostname, Name: stored.name, SizeBytes: stored.size}
	if err != nil {
		a.Err = oneLine(err)
		s.cfg.Log.Warn("a scheduled backup failed", "err", a.GetErr())
	} else {
		s.cfg.Log.Info("stored a scheduled backup", "file", stored.name, "bytes", stored.size)
	}
	return a
}

func oneLine(err error) string { return strings.ReplaceAll(text.Clean(err.Error(), maxErr), "\n", " ") }
