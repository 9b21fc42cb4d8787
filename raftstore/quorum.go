package raftstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/raftstore/state"
)

// responsePollInterval is how often the leader checks whether a member has responded. It is short, because the
// response takes only one round trip.
const responsePollInterval = time.Millisecond

// RemoveMember removes a member from the raft group, unless [Group.Removable] returns an error. A
// leader that removes itself steps down once the removal is committed. To avoid an election,
// transfer leadership first and remove the member on the new leader.
func (g *Group) RemoveMember(ctx context.Context, id string) error {
	if err := g.changing.Acquire(ctx, 1); err != nil {
		return errBusy(ctx)
	}
	defer g.changing.Release(1)
	if err := g.Removable(ctx, id); err != nil {
		return err
	}
	if _, ok := g.member(id); !ok {
		return fmt.Errorf("%s is not a manager: %w", id, errdefs.ErrNotFound)
	}
	return g.store.call(ctx, "remove manager "+id, func(ctx context.Context) error {
		return g.store.raft.RemoveServer(raft.ServerID(id), 0, timeLeft(ctx)).Error()
	})
}

// Removable checks whether the members with the given IDs can be removed. It returns FailedPrecondition
// unless a majority of the remaining voters responds now. It waits two election timeouts for responses before it returns
// that error.
func (g *Group) Removable(ctx context.Context, ids ...string) error {
	// Confirm leadership first. The check in g.probe is not enough, because raft also counts non-voters and earlier
	// heartbeats.
	if err := g.store.VerifyLeader(ctx); err != nil {
		return err
	}
	return g.probe(ctx, "check the quorum", func(responded map[string]bool) error {
		return checkRemoval(g.Members(), responded, ids, g.name)
	})
}

// checkRemoval returns an error if the members with the given IDs cannot be removed.
func checkRemoval(members []Member, responded map[string]bool, ids []string, name func(id string) string) error {
	var leaving, silent []string
	remain := 0
	for _, m := range members {
		switch {
		case !m.Voter:
		case slices.Contains(ids, m.ID):
			leaving = append(leaving, name(m.ID))
		default:
			if remain++; !responded[m.ID] {
				silent = append(silent, name(m.ID))
			}
		}
	}
	slices.Sort(leaving)
	slices.Sort(silent)
	switch without, responsive := strings.Join(leaving, ", "), remain-len(silent); {
	case len(leaving) == 0:
	case remain == 0:
		return fmt.Errorf(`without %s, the cluster would have no manager: add one first with "muster node promote": %w`,
			without, errdefs.ErrFailedPrecondition)
	case responsive < Quorum(remain):
		return fmt.Errorf(`without %s, only %d of %d managers can be reached, which is not a quorum: first bring back %s, or run "muster node demote %s": %w`,
			without, responsive, remain, strings.Join(silent, ", "), strings.Join(silent, " "), errdefs.ErrFailedPrecondition)
	}
	return nil
}

// Quorum returns the size of a majority of voters.
func Quorum(voters int) int { return voters/2 + 1 }

// TransferLeadership transfers leadership to the first candidate, in ID order, that responds and is up to date. If no
// candidates are given, every other voter is a candidate. It returns once this member has stepped down. It returns
// FailedPrecondition if no candidate can take over. In that case the transfer never starts, so it delays no writes.
func (g *Group) TransferLeadership(ctx context.Context, candidates ...string) error {
	const op = "transfer leadership"
	others := slices.DeleteFunc(g.Members(), func(m Member) bool {
		return !m.Voter || m.ID == g.store.id || len(candidates) > 0 && !slices.Contains(candidates, m.ID)
	})
	if len(others) == 0 {
		return fmt.Errorf("%s: there is no other voting manager: %w", op, errdefs.ErrFailedPrecondition)
	}
	// Choose the successor here. Raft would pick the member with the longest log, but in an idle cluster a dead
	// member's log is just as long.
	var next Member
	err := g.probe(ctx, op, func(responded map[string]bool) error {
		var names []string
		for _, next = range others {
			if responded[next.ID] {
				return nil
			}
			names = append(names, g.name(next.ID))
		}
		return fmt.Errorf(`%s cannot become the leader: unreachable or behind the log; see "muster swarm health": %w`, strings.Join(names, ", "), errdefs.ErrFailedPrecondition)
	})
	if err != nil {
		return err
	}
	return g.store.call(ctx, op, func(context.Context) error {
		return g.store.raft.LeadershipTransferToServer(raft.ServerID(next.ID), raft.ServerAddress(next.Addr)).Error()
	})
}

// probe sends heartbeats and collects the members that respond with an up-to-date log. It waits until the check
// callback accepts that set of members. After two election timeouts, probe returns the callback's error.
//
// Reachable is not a sufficient test: it includes members that just died or whose disk hangs. Comparing a
// member's log with the commit index is not sufficient either. If the quorum needs a member whose disk hangs,
// the commit index stops advancing, so that member appears up to date.
func (g *Group) probe(ctx context.Context, op string, check func(responded map[string]bool) error) error {
	s := g.store
	defer s.observedTransport.quiet.releaseHeartbeats()()
	start, last := time.Now(), s.raft.LastIndex()
	if err := s.call(ctx, op, func(context.Context) error { return s.raft.VerifyLeader().Error() }); err != nil {
		return err
	}
	delays := wait.Exact(responsePollInterval, catchUpPoll)
	for s.raft.State() == raft.Leader {
		responded := make(map[string]bool)
		for _, m := range g.Members() {
			c := s.observedTransport.contact(m.ID)
			responded[m.ID] = m.ID == s.id || !c.at.Before(start) && c.lastLog >= last
		}
		if err := check(responded); err == nil || time.Since(start) >= 2*s.raft.ReloadableConfig().ElectionTimeout {
			return err
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return s.raftError(op, context.Cause(ctx))
		}
	}
	return s.raftError(op, raft.ErrNotLeader)
}

// name returns the display name of a member.
func (g *Group) name(id string) string {
	return state.NodeName(g.store.State(), id)
}
