package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"
)

const (
	// catchUpTimeout limits the wait for a new member to receive the log.
	catchUpTimeout = 30 * time.Second
	catchUpPoll    = 20 * time.Millisecond
)

// Member is a manager that replicates the store.
type Member struct {
	ID   string
	Addr string // HOST:PORT
	// Voter is false while a newly added member is catching up on the log.
	Voter bool
}

// Bootstrap creates a new cluster with this member as its only member. It fails if the member has
// state.
func (s *Store) Bootstrap(ctx context.Context) error {
	err := s.call(ctx, "bootstrap", func(context.Context) error {
		return s.raft.BootstrapCluster(singleMemberConfig(s.id, s.observedTransport)).Error()
	})
	if errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("this manager already belongs to a cluster: %w", errdefs.ErrFailedPrecondition)
	}
	if err != nil {
		return err
	}
	s.log.InfoContext(ctx, "bootstrapped", "node", s.id, "addr", s.observedTransport.LocalAddr())
	return s.elect.expire() // no other member can be the leader
}

// singleMemberConfig returns the membership of a single-member cluster.
func singleMemberConfig(id string, t raft.Transport) raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(id), Address: t.LocalAddr()}}}
}

// Group is the part of a store that manages raft membership.
type Group struct {
	store    *Store
	changing *semaphore.Weighted // one change at a time
}

func errBusy(ctx context.Context) error {
	return fmt.Errorf("wait for another raft membership change: %w: %w", context.Cause(ctx), errdefs.ErrUnavailable)
}

// Members returns this member's view of the membership, ordered by ID.
func (g *Group) Members() []Member {
	var members []Member
	for _, m := range g.store.raft.GetConfiguration().Configuration().Servers {
		members = append(members, Member{ID: string(m.ID), Addr: string(m.Address), Voter: m.Suffrage == raft.Voter})
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	return members
}

func (g *Group) member(id string) (Member, bool) {
	members := g.Members()
	i := slices.IndexFunc(members, func(m Member) bool { return m.ID == id })
	if i < 0 {
		return Member{}, false
	}
	return members[i], true
}

func voters(members []Member) (n int) {
	for _, m := range members {
		if m.Voter {
			n++
		}
	}
	return n
}

// lastQuorum computes [Stats.LastQuorum].
func (g *Group) lastQuorum() time.Time {
	contacts := []time.Time{time.Now()} // this member
	for _, m := range g.Members() {
		if m.Voter && m.ID != g.store.id {
			contacts = append(contacts, g.store.observedTransport.contact(m.ID).at)
		}
	}
	slices.SortFunc(contacts, time.Time.Compare)
	return contacts[(len(contacts)-1)/2]
}

// Reachable reports which members responded to the leader within the heartbeat timeout. It returns nil if
// this member is not the leader.
func (g *Group) Reachable() map[string]bool {
	if g.store.raft.State() != raft.Leader {
		return nil
	}
	reachable := make(map[string]bool)
	for _, m := range g.Members() {
		reachable[m.ID] = m.ID == g.store.id || time.Since(g.store.observedTransport.contact(m.ID).at) < g.store.heartbeatTimeout
	}
	return reachable
}

// AddVoter adds a member or changes its address. A new member first receives the log as a non-voter, so an unreachable
// member never counts toward the quorum. Otherwise adding an unreachable member to a single-member cluster would break
// the quorum. The member's store must be running.
func (g *Group) AddVoter(ctx context.Context, id, addr string) error {
	if err := g.changing.Acquire(ctx, 1); err != nil {
		return errBusy(ctx)
	}
	defer g.changing.Release(1)
	have, known := g.member(id)
	if known && have.Voter && have.Addr == addr {
		return nil
	}
	for _, other := range g.Members() {
		if other.Addr == addr && other.ID != id {
			g.store.log.WarnContext(ctx, "a joining manager has the address of an existing raft member", "node", id, "addr", addr, "member", other.ID)
			return fmt.Errorf("manager %s has the address %s: if that was this host before it was reinstalled, remove it with \"muster node rm --force %s\" and join again: %w",
				other.ID, addr, other.ID, errdefs.ErrFailedPrecondition)
		}
	}
	if !known || !have.Voter {
		if err := g.stage(ctx, id, addr); err != nil {
			return err
		}
	}
	return g.store.call(ctx, "add manager "+id, func(ctx context.Context) error {
		return g.store.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, timeLeft(ctx)).Error()
	})
}

// stage adds a member as a non-voter and waits until it has the log. If that fails, stage removes
// the member.
func (g *Group) stage(ctx context.Context, id, addr string) error {
	g.store.observedTransport.deleteContact(id)
	err := g.store.call(ctx, "add manager "+id, func(ctx context.Context) error {
		return g.store.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, timeLeft(ctx)).Error()
	})
	if err != nil {
		return err
	}
	if err = g.awaitLog(ctx, id, g.store.raft.LastIndex()); err == nil {
		return nil
	}
	err = fmt.Errorf("manager %s at %s: %w", id, addr, err)
	// The member must be removed even if ctx is done.
	undo := g.store.call(context.WithoutCancel(ctx), "remove manager "+id, func(ctx context.Context) error {
		return g.store.raft.RemoveServer(raft.ServerID(id), 0, timeLeft(ctx)).Error()
	})
	return errors.Join(err, undo)
}

func (g *Group) awaitLog(ctx context.Context, id string, index uint64) error {
	ctx, cancel := context.WithTimeoutCause(ctx, catchUpTimeout,
		fmt.Errorf("it did not respond on its port or did not receive the log within %s: %w", catchUpTimeout, errdefs.ErrUnavailable))
	defer cancel()
	tick := time.NewTicker(catchUpPoll)
	defer tick.Stop()
	for g.store.observedTransport.contact(id).lastLog < index {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("wait until it has the log: %w", context.Cause(ctx))
		}
		if g.store.raft.State() != raft.Leader {
			return fmt.Errorf("leadership was lost: %w", errdefs.ErrUnavailable)
		}
	}
	return nil
}
