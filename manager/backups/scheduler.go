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

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// longestSleep bounds a wait: timers do not notice when the wall clock is stepped.
	longestSleep = time.Minute
	// storePause is the wait after raft has failed. A leader without a quorum soon steps down.
	storePause = 5 * time.Second
	// maxErr bounds the text of a failure in the state, in bytes.
	maxErr = 1 << 10
)

// Store is what the scheduler needs of the replicated state.
type Store interface {
	State() *state.State
	SubscribeTo(match func(state.Ref) bool) *raftstore.Subscription
	VerifyLeader(ctx context.Context) error
	Propose(ctx context.Context, changes ...*raftpb.Change) error
}

// Config is what a scheduler needs. All fields are required.
type Config struct {
	Store Store
	// Connect opens a connection to HOST:PORT of an S3 server or its proxy.
	Connect func(ctx context.Context, addr string) (net.Conn, error)
	// Hostname and Version are what backups say of this manager.
	Hostname, Version string
	Log               *slog.Logger
}

// Scheduler takes the backups of one manager, in each term that it leads.
type Scheduler struct {
	cfg   Config
	web   *http.Transport
	disks turns
}

// New returns a scheduler that does nothing until it leads.
func New(cfg Config) *Scheduler {
	return &Scheduler{cfg: cfg, web: &http.Transport{
		Proxy:       http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return cfg.Connect(ctx, addr) },
		// A dial outlives the request that began it.
		TLSHandshakeTimeout: requestTimeout,
	}}
}

// Lead takes backups until the term ends, and then returns nil. An attempt is given up
// when its schedule is replaced or removed, or a CA rotation ends.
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

// follow makes the attempts of one version of the schedule.
func (s *Scheduler) follow(ctx context.Context, version uint64) {
	for ctx.Err() == nil {
		c := s.cfg.Store.State().Cluster()
		if c.GetBackups() == nil || c.GetBackups().GetVersion() != version {
			return
		}
		wait := time.Until(backup.NextAttemptIn(c))
		if wait <= 0 {
			if err := s.attempt(ctx, version); err != nil && ctx.Err() == nil {
				s.cfg.Log.Warn("could not take or record a scheduled backup", "err", err)
				wait = storePause
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(min(wait, longestSleep)):
		}
	}
}

// attempt takes a backup and records the outcome. Its error is raft's.
func (s *Scheduler) attempt(ctx context.Context, version uint64) error {
	// A leader that was deposed would store a state that lacks acknowledged writes.
	if err := s.cfg.Store.VerifyLeader(ctx); err != nil {
		return err
	}
	st := s.cfg.Store.State()
	if st.Cluster().GetBackups().GetVersion() != version {
		return nil
	}
	stored, err := s.take(ctx, st)
	if ctx.Err() != nil {
		return ctx.Err() // it is not the destination that failed
	}
	a := &clusterpb.BackupAttempt{At: timestamppb.Now(), Hostname: s.cfg.Hostname, Name: stored.name, SizeBytes: stored.size}
	if err != nil {
		a.Err = strings.ReplaceAll(text.Clean(err.Error(), maxErr), "\n", " ")
		s.cfg.Log.Warn("a scheduled backup failed", "err", a.GetErr())
	} else {
		s.cfg.Log.Info("stored a scheduled backup", "file", stored.name, "bytes", stored.size)
	}
	return s.cfg.Store.Propose(ctx, state.RecordBackup(version, a))
}
