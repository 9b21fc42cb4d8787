package raftstore

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/wait"
)

// electionPoll is the longest interval between two checks of the electionTimer.
const electionPoll = 500 * time.Millisecond

// electionTimer starts an election as soon as the leader has been silent for the heartbeat timeout. Raft itself checks
// only at random intervals, so a follower can take up to three timeouts to detect that the leader is gone. Until then,
// that follower also rejects the vote requests of other members.
type electionTimer struct {
	store  *Store
	config *reloader
}

// run watches the leader until ctx is done.
func (e electionTimer) run(ctx context.Context) {
	backoff := electionBackoff{base: e.store.heartbeatTimeout}
	for delay := electionPoll; wait.Sleep(ctx, delay); {
		if err := e.adapt(&backoff); err != nil {
			e.store.log.WarnContext(ctx, "failed to change the election timeout", "err", err)
		}
		if delay = min(e.remaining(), wait.UntilTick(electionPoll)); delay > 0 {
			continue
		}
		if err := e.expire(); err != nil {
			e.store.log.WarnContext(ctx, "failed to start an early election", "err", err)
		}
		delay = electionPoll
	}
}

// adapt sets the timeout of the next election. Raft also uses it for leadership transfers.
func (e electionTimer) adapt(backoff *electionBackoff) error {
	_, leader := e.store.raft.LeaderWithID()
	latency, _ := e.store.compact.log.latest.summarySince(time.Time{})
	timeout := backoff.next(e.store.raft.CurrentTerm(), leader != "", latency)
	return e.config.change(func(c *raft.ReloadableConfig) { c.ElectionTimeout = timeout })
}

// remaining returns how much longer this member waits for a leader. The followers' timeouts are staggered in ID order,
// so that two followers do not start elections together and split the vote. Their last contacts with the leader rarely
// differ by as much as the step.
func (e electionTimer) remaining() time.Duration {
	s := e.store
	limit := s.heartbeatTimeout
	if s.raft.State() != raft.Follower {
		return limit
	}
	members := s.Members()
	if len(members) == 1 && members[0].ID == s.id {
		return 0 // no other member can be the leader
	}
	_, leader := s.raft.LeaderWithID()
	if leader == "" {
		return limit
	}
	for _, m := range members {
		if m.Voter && m.ID != string(leader) && m.ID < s.id {
			limit += s.heartbeatTimeout * 15 / 100
		}
	}
	return limit - time.Since(s.raft.LastContact())
}

// expire makes raft check its last contact with the leader immediately. ReloadConfig triggers that check when it lowers
// the heartbeat timeout. The timeout is raised first, because it must not fall below the lease.
func (e electionTimer) expire() error {
	add := func(d time.Duration) error {
		return e.config.change(func(c *raft.ReloadableConfig) {
			c.HeartbeatTimeout += d
			c.ElectionTimeout += d
		})
	}
	return errors.Join(add(time.Nanosecond), add(-time.Nanosecond))
}
