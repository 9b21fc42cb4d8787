package volumes

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/standby"
)

const (
	// silentTimeout is all that a dead source adds to a failover. A source with a sign of life gets liveTimeout.
	silentTimeout = time.Second
	liveTimeout   = 10 * time.Second
	// An optional last round has lastRoundTries attempts, within lastRoundTimeout plus three times the previous round.
	lastRoundTries   = 3
	lastRoundTimeout = 30 * time.Second
	lastRoundDelay   = 500 * time.Millisecond
)

// lastRound returns the round of a failover that has one. It covers the whole group, so ok is true only for the
// group's first volume.
func (t *transfer) lastRound() (r standby.LastRound, ok bool) {
	m, names := t.volume.GetMove(), slices.Sorted(maps.Keys(t.members))
	r = standby.LastRound{Keeper: t.agent.standbys, Source: m.GetSource(), Addr: m.GetSourceAddr(), Names: names}
	return r, m.GetSourceAddr() != "" && names[0] == t.volume.GetId()
}

// recordContact reports the outcome of a request to the source. Only a planned failover fails without its source.
func (t *transfer) recordContact(ctx context.Context, err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.ReachedSource = err == nil
	if err == nil || movekind.RulesOf(t.volume.GetMove()).Planned() {
		return err
	}
	t.agent.log.WarnContext(ctx, "the failover continues without a last round", "volume", t.volume.GetId(), "err", err)
	return nil
}

// reachSource checks whether the source would send a last round.
func (t *transfer) reachSource(ctx context.Context) error {
	round, ok := t.lastRound()
	if !ok {
		return nil
	}
	timeout := max(silentTimeout, t.agent.store.Grants.Remaining(t.volume)) // the failover waits for that in any case
	if movekind.RulesOf(t.volume.GetMove()).LastRound {
		timeout = liveTimeout
	}
	return t.recordContact(ctx, round.Probe(ctx, timeout))
}

// syncGroup fetches a round, and builds the volumes from it.
func (t *transfer) syncGroup(ctx context.Context) error {
	round, ok := t.lastRound()
	if !ok {
		return nil
	}
	var members []*transfer
	for _, v := range t.members {
		member := newTransfer(t.agent, v, t.members)
		// An earlier checkout shares its files with the replica, which the round changes.
		if err := t.agent.store.trash(string(member.dir)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		members = append(members, member)
	}
	if err := t.recordContact(ctx, t.fetchRound(ctx, round)); err != nil {
		return err
	}
	for _, member := range members {
		if err := member.useStandby(ctx); err != nil {
			return err
		}
	}
	return nil
}

// fetchRound limits an optional round, because a faulty source may never finish it.
func (t *transfer) fetchRound(ctx context.Context, round standby.LastRound) (err error) {
	m := t.volume.GetMove()
	if movekind.RulesOf(m).Planned() {
		err = round.Fetch(ctx)
		if m.GetPhase() == volume.Copying && errdefs.IsConflict(err) {
			return nil // the round exceeded the pause limit, but the last one freezes nothing
		}
		return err
	}
	_, previous := t.agent.standbys.Last(t.volume.GetId())
	timeout := min(lastRoundTimeout+3*previous.Round.GetDuration().AsDuration(), m.GetMaxDowntime().AsDuration()/2)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for try := 1; ; try++ {
		err = round.Fetch(ctx)
		if err == nil || try == lastRoundTries || !wait.Sleep(ctx, lastRoundDelay) {
			return err
		}
	}
}
