package raftstore

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// electionTimer starts an election as soon as the leader has been silent for the heartbeat timeout. Raft itself checks
// only at random intervals, so a follower can take up to three timeouts to detect that the leader is gone. Until then,
// that follower also rejects the vote requests of other members.
type electionTimer struct {
	store   *Store
	tuning  *tuning
	timeout time.Duration
}

// run watches the leader until ctx is done.
func (e electionTimer) run(ctx context.Context) {
	timer := time.NewTimer(e.timeout)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		e.adapt(ctx)
		wait := e.remaining()
		if wait <= 0 {
			wait = e.timeout
			if err := e.expire(); err != nil {
				e.store.log.WarnContext(ctx, "failed to start an early election", "err", err)
			}
		}
		timer.Reset(wait)
	}
}

// current returns the heartbeat timeout for the cluster's size. A leader keeps the shortest one, because raft derives
// the interval between heartbeats from it.
func (e electionTimer) current() time.Duration {
	if e.store.raft.State() == raft.Leader {
		return e.timeout
	}
	return e.timeout + e.store.fsm.leaderDelay()
}

// adapt passes the current heartbeat timeout to raft.
func (e electionTimer) adapt(ctx context.Context) {
	if err := e.set(0); err != nil {
		e.store.log.WarnContext(ctx, "failed to change the election timeout", "err", err)
	}
}

// set sets raft's timeouts to the current heartbeat timeout plus offset.
func (e electionTimer) set(offset time.Duration) error {
	return e.tuning.change(func(c *raft.ReloadableConfig) {
		c.ElectionTimeout = e.current()
		c.HeartbeatTimeout = c.ElectionTimeout + offset
	})
}

// remaining returns how much longer the leader may be silent. The followers' timeouts are staggered in ID order, more
// than a heartbeat interval apart, so that two followers do not start elections together and split the vote.
func (e electionTimer) remaining() time.Duration {
	s, wait := e.store, e.timeout
	_, leader := s.raft.LeaderWithID()
	if leader == "" || s.raft.State() != raft.Follower {
		return wait
	}
	for _, m := range s.Members() {
		if m.Voter && m.ID != string(leader) && m.ID < s.id {
			wait += e.timeout * 3 / 10
		}
	}
	return wait + s.fsm.leaderDelay() - time.Since(s.raft.LastContact())
}

// expire makes raft check its last contact with the leader immediately. Raft has no API for this, but it runs
// the check whenever its heartbeat timeout is lowered.
func (e electionTimer) expire() error { return errors.Join(e.set(-time.Nanosecond), e.set(0)) }
