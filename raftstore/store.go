package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/raftstore/digest"
	"github.com/muster/muster/raftstore/journal"
	"github.com/muster/muster/raftstore/journal/milestone"
	"github.com/muster/muster/raftstore/state"
)

// Shutdown timeouts. Work that takes longer is aborted.
const (
	drainTimeout = 5 * time.Second
	sendTimeout  = time.Second
)

// Store is one member of the replicated store.
type Store struct {
	Group

	// Events contains the events of the commands that this member applied. Only the store writes to
	// it.
	Events *journal.Journal
	// Milestones contains the events that timelines show. Only the store writes to it.
	Milestones *milestone.Log
	// Digests are hashes of this member's state, for comparison with other members.
	Digests *digest.Recorder
	// Files are this member's files on disk. Reseal re-encrypts them with the current key.
	Files interface{ Reseal() error }

	fsm               *FSM
	id                string
	raft              *raft.Raft
	observedTransport *observedTransport
	disk              *disk
	log               *slog.Logger
	leadership        leadership
	stall             *stall
	calls             gate
	compact           compactor
	elect             electionTimer
	heartbeatTimeout  time.Duration
	now               func() time.Time
	// inFlightBytes limits the total bytes of in-flight proposals.
	inFlightBytes *semaphore.Weighted

	proposals proposals

	beforeSubscribe func() // see Config.BeforeSubscribe
}

// maxInFlightBytes limits the total bytes of in-flight proposals, to keep raft's log write batches small.
// Additional proposals wait.
const maxInFlightBytes = 8 << 20

// Open recovers a member from disk and starts it. A member without state waits until it is bootstrapped or
// added by a leader. Call Run next. The member can become the leader only while Run is running. Run closes the
// store when it returns.
func Open(ctx context.Context, c Config) (*Store, error) {
	notify := make(chan bool, 16)
	rc, err := c.raftConfig(notify)
	if err != nil {
		return nil, err
	}
	d, err := openDisk(ctx, c, rc.Logger)
	if err != nil {
		return nil, err
	}
	s := &Store{
		fsm:               NewFSM(),
		id:                c.ID,
		observedTransport: newObservedTransport(c, rc),
		disk:              d,
		log:               c.log(),
		leadership:        newLeadership(notify),
		heartbeatTimeout:  rc.HeartbeatTimeout,
		now:               c.clock(),
		inFlightBytes:     semaphore.NewWeighted(maxInFlightBytes),
	}
	s.stall = newStall(s.observedTransport.onlyVoter, c.scale(maxWrite))
	s.fsm.audit, s.beforeSubscribe = c.Audit, c.BeforeSubscribe
	s.Events, s.Milestones, s.Digests, s.Files = &s.fsm.events, &s.fsm.milestones, &s.fsm.digests, d
	s.Group = Group{store: s, changing: semaphore.NewWeighted(1)}
	if err := d.dropRecoveredLog(); err != nil {
		return nil, errors.Join(d.openError(err), s.observedTransport.Close(), d.close())
	}
	measured, err := measure(d.log)
	if err != nil {
		return nil, errors.Join(d.damaged(err), s.observedTransport.Close(), d.close())
	}
	s.observedTransport.stall = s.stall
	s.observedTransport.quiet = newQuiescence(&s.leadership, rc.LeaderLeaseTimeout)
	d.log = watchedLog{&suffixLog{LogStore: measured, pending: s.observedTransport.pending}, s.stall, s.observedTransport.quiet}
	rc.NoSnapshotRestoreOnStart = c.Recovered.load(s.fsm, d)
	if s.raft, err = startRaft(rc, s.fsm, d, s.observedTransport); err != nil {
		return nil, errors.Join(err, s.observedTransport.Close(), d.close())
	}
	s.observedTransport.raft.Store(s.raft)
	config := &reloader{raft: s.raft}
	s.elect = electionTimer{store: s, config: config}
	s.compact = compactor{
		raft: s.raft, config: config, log: measured, fsm: s.fsm, disk: d, logger: s.log,
		keep: cmp.Or(c.LogBytes, 64<<20), trailing: rc.TrailingLogs, threshold: rc.SnapshotThreshold,
	}
	return s, nil
}

// startRaft turns raft's panics about a log with holes into an error.
func startRaft(rc *raft.Config, fsm *FSM, d *disk, l *observedTransport) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = d.damaged(fmt.Errorf("%v", p))
		}
	}()
	if r, err = raft.NewRaft(rc, fsm, d.log, d.stable, d.snapshots, l); err != nil {
		return nil, d.damaged(errors.Join(err, d.checkSnapshots()))
	}
	return r, nil
}

// ID returns this member's ID.
func (s *Store) ID() string { return s.id }

// State returns the latest state that this member applied. It never blocks.
func (s *Store) State() *state.State { return s.fsm.State() }

// Subscribe starts collecting every change. Subscribe before reading the
// first State, and Close when done.
func (s *Store) Subscribe() *Subscription { return s.SubscribeTo(func(state.Ref) bool { return true }) }

// SubscribeTo is like Subscribe, but collects only the changes for which the match callback returns true. The state
// machine waits for the callback, so the callback must be fast and must not block.
func (s *Store) SubscribeTo(match func(state.Ref) bool) *Subscription {
	if s.beforeSubscribe != nil {
		s.beforeSubscribe()
	}
	return s.fsm.SubscribeTo(match)
}

// Run reports leadership changes until ctx is done, then transfers leadership and closes the store.
// It returns early with an error if the store must be reopened.
func (s *Store) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var loops sync.WaitGroup
	loops.Go(func() { s.elect.run(ctx) })
	loops.Go(func() { s.compact.run(ctx) })
	err := s.watchLeadership(ctx)
	stop()
	err = errors.Join(err, s.close(context.WithoutCancel(ctx)))
	loops.Wait() // raft unblocks the compactor when it stops
	return errors.Join(err, s.disk.close())
}

func (s *Store) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*s.heartbeatTimeout)
	defer cancel()
	if s.raft.State() == raft.Leader && voters(s.Members()) > 1 {
		if err := s.TransferLeadership(ctx); err != nil {
			s.log.Info("stopping without transferring leadership", "err", err)
		}
	}
	if !s.calls.close(drainTimeout) {
		s.log.Warn("stopping with proposals pending", "in", drainTimeout)
	}
	// Raft waits for in-flight sends before it closes the connections. If the peer does not read a snapshot, the send
	// blocks for 40 s per MiB, so close the connections after sendTimeout.
	hangUp := time.AfterFunc(sendTimeout, func() { _ = s.observedTransport.Close() })
	defer hangUp.Stop()
	err := s.raft.Shutdown().Error()
	if !s.observedTransport.background.close(rpcTimeout) {
		s.log.Warn("stopping with a leadership transfer pending", "in", rpcTimeout)
	}
	return err
}
