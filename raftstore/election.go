package raftstore

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/clustersize"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/raftstore/state"
)

// electionTimer starts an election as soon as the leader has been silent for the heartbeat timeout. Raft itself checks
// only at random intervals, so a follower can take up to three timeouts to detect that the leader is gone. Until then,
// that follower also rejects the vote requests of other members.
type electionTimer struct {
	store          *Store
	tuning         *tuning
	timeout, lease time.Duration
	listening      func(addr string) bool // see Config.Listening
}

// run watches the leader until ctx is done.
func (e electionTimer) run(ctx context.Context) {
	for delay := e.timeout; wait.Sleep(ctx, delay); {
		delay = e.check(ctx)
	}
}

// check starts an election or steps down if a timeout has expired, and returns the time until the next check.
func (e electionTimer) check(ctx context.Context) time.Duration {
	e.adapt(ctx)
	grace, remaining := e.grace(), e.remaining()
	switch leader, _ := e.store.raft.LeaderWithID(); {
	case grace > 0 && e.store.raft.State() == raft.Leader:
		e.checkLease(ctx)
	case remaining > 0:
		return remaining
	case remaining+grace > 0 && e.listening(string(leader)):
		return min(remaining+grace, e.timeout) // the leader is probably overloaded
	default:
		if err := e.expire(); err != nil {
			e.store.log.WarnContext(ctx, "failed to start an early election", "err", err)
		}
	}
	return e.timeout
}

// grace returns the additional time that a silent member gets while it accepts TCP connections.
func (e electionTimer) grace() time.Duration {
	if e.listening == nil {
		return 0
	}
	return clustersize.OverloadGrace(state.NodeCount(e.store.State()))
}

// adapt keeps raft's own timers from expiring during the grace period. Only the follower of a known leader gets a
// longer heartbeat timeout. Leaders and candidates keep the normal timeout, because raft derives the heartbeat interval
// and the election interval from that timeout.
func (e electionTimer) adapt(ctx context.Context) {
	var extension time.Duration
	if _, leader := e.store.raft.LeaderWithID(); leader != "" && e.store.raft.State() == raft.Follower {
		extension = e.grace()
	}
	if err := e.set(extension); err != nil {
		e.store.log.WarnContext(ctx, "failed to change the election timeout", "err", err)
	}
}

// set updates raft's lease. It also sets raft's heartbeat timeout to the configured timeout plus offset.
func (e electionTimer) set(offset time.Duration) error {
	return e.tuning.change(func(c *raft.Config) {
		c.HeartbeatTimeout, c.ElectionTimeout = e.timeout+offset, e.timeout+max(offset, 0)
		c.LeaderLeaseTimeout = e.lease + e.grace()
	})
}

// remaining returns how much longer the leader may be silent. The followers' timeouts are staggered in ID order, more
// than a heartbeat interval apart, so that two followers do not start elections together and split the vote.
func (e electionTimer) remaining() time.Duration {
	s, limit := e.store, e.timeout
	_, leader := s.raft.LeaderWithID()
	if leader == "" || s.raft.State() != raft.Follower {
		return limit
	}
	for _, m := range s.Members() {
		if m.Voter && m.ID != string(leader) && m.ID < s.id {
			limit += e.timeout * 3 / 10
		}
	}
	return limit - time.Since(s.raft.LastContact())
}

// expire makes raft check its last contact with the leader immediately. Raft has no API for this, but it runs
// the check whenever its heartbeat timeout is lowered.
func (e electionTimer) expire() error { return errors.Join(e.set(-time.Nanosecond), e.set(0)) }
