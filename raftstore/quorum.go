package raftstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore/state"
)

// answerPoll is how often a leader looks for an answer that takes one round trip.
const answerPoll = time.Millisecond

// RemoveMember takes a member's vote and log away, unless [Group.Removable] objects.
// A leader that removes itself steps down once that is committed; to
// avoid an election, transfer leadership first and let the new leader do it.
func (g *Group) RemoveMember(ctx context.Context, id string) error {
	if err := g.changing.Acquire(ctx, 1); err != nil {
		return errBusy(ctx)
	}
	defer g.changing.Release(1)
	if err := g.Removable(ctx, id); err != nil {
		return err
	}
	if _, ok := g.member(id); !ok {
		return fmt.Errorf("%s is no manager: %w", id, errdefs.ErrNotFound)
	}
	return g.store.call(ctx, "remove manager "+id, func(ctx context.Context) error {
		return g.store.raft.RemoveServer(raft.ServerID(id), 0, left(ctx)).Error()
	})
}

// Removable returns an error of kind FailedPrecondition unless a majority of the voters
// other than these answers now. It takes a second to refuse.
func (g *Group) Removable(ctx context.Context, ids ...string) error {
	return g.probe(ctx, "check the quorum", func(answered map[string]bool) error {
		return checkRemoval(g.Members(), answered, ids, g.name)
	})
}

// checkRemoval decides whether the members with those ids may go.
func checkRemoval(members []Member, answered map[string]bool, ids []string, name func(id string) string) error {
	var leaving, silent []string
	remain := 0
	for _, m := range members {
		switch {
		case !m.Voter:
		case slices.Contains(ids, m.ID):
			leaving = append(leaving, name(m.ID))
		default:
			if remain++; !answered[m.ID] {
				silent = append(silent, name(m.ID))
			}
		}
	}
	slices.Sort(leaving)
	slices.Sort(silent)
	switch without, answer := strings.Join(leaving, ", "), remain-len(silent); {
	case len(leaving) == 0:
	case remain == 0:
		return fmt.Errorf(`without %s the cluster has no manager: add one first with "muster node promote": %w`, without, errdefs.ErrFailedPrecondition)
	case answer < Quorum(remain):
		return fmt.Errorf(`without %s only %d of %d managers can be reached, which is no quorum: first bring back %s, or run "muster node demote %s": %w`,
			without, answer, remain, strings.Join(silent, ", "), strings.Join(silent, " "), errdefs.ErrFailedPrecondition)
	}
	return nil
}

// Quorum is how many of that many voters must agree.
func Quorum(voters int) int { return voters/2 + 1 }

// TransferLeadership hands leadership to the first of the candidates that answers and is
// up to date; without candidates, to any voter. It returns once this member has stepped
// down. FailedPrecondition means that none could take over, and no write was held up.
func (g *Group) TransferLeadership(ctx context.Context, candidates ...string) error {
	const what = "transfer leadership"
	others := slices.DeleteFunc(g.Members(), func(m Member) bool {
		return !m.Voter || m.ID == g.store.id || len(candidates) > 0 && !slices.Contains(candidates, m.ID)
	})
	if len(others) == 0 {
		return fmt.Errorf("%s: no other manager has a vote: %w", what, errdefs.ErrFailedPrecondition)
	}
	// Raft's own choice is the longest log, which in a quiet cluster a dead member has too.
	var next Member
	err := g.probe(ctx, what, func(answered map[string]bool) error {
		var names []string
		for _, next = range others {
			if answered[next.ID] {
				return nil
			}
			names = append(names, g.name(next.ID))
		}
		return fmt.Errorf(`%s cannot lead: unreachable or behind the log; see "muster swarm health": %w`, strings.Join(names, ", "), errdefs.ErrFailedPrecondition)
	})
	if err != nil {
		return err
	}
	return g.store.call(ctx, what, func(context.Context) error {
		return g.store.raft.LeadershipTransferToServer(raft.ServerID(next.ID), raft.ServerAddress(next.Addr)).Error()
	})
}

// probe sends heartbeats and waits until check accepts the members that have answered
// with the log as it is now; after a second it returns check's error. Reachable will not
// do for this: it includes a member that died a moment ago, and one whose disk hangs. Nor
// will what is committed, which stands still with the disk of a member that the quorum needs.
func (g *Group) probe(ctx context.Context, what string, check func(answered map[string]bool) error) error {
	s := g.store
	began, last := time.Now(), s.raft.LastIndex()
	if err := s.call(ctx, what, func(context.Context) error { return s.raft.VerifyLeader().Error() }); err != nil {
		return err
	}
	for pause := answerPoll; s.raft.State() == raft.Leader; pause = min(2*pause, catchUpPoll) {
		answered := make(map[string]bool)
		for _, m := range g.Members() {
			c := s.link.contact(m.ID)
			answered[m.ID] = m.ID == s.id || !c.at.Before(began) && c.lastLog >= last
		}
		if err := check(answered); err == nil || time.Since(began) >= reachableFor {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return s.raftError(what, context.Cause(ctx))
		}
	}
	return s.raftError(what, raft.ErrNotLeader)
}

// name is how people call a member.
func (g *Group) name(id string) string {
	return state.NodeName(g.store.State(), id)
}
