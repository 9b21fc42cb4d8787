package trafficcheck

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// versionDoubt is the significance level at which one version of a routed neighbor is worse than its others.
const versionDoubt = 0.05

// sharedPoller polls the responses of a routed service for all rollouts of its stack.
type sharedPoller struct {
	// idle has the poller while no rollout uses it.
	idle     chan *poller
	polledAt time.Time
	// baseline has the responses from before begunAt, the first slot of the latest deploy that has used the poller. The
	// services of one deploy have the same specVersion.
	baseline    snapshot
	begunAt     time.Time
	specVersion uint64
}

func newSharedPoller(p *poller) *sharedPoller {
	s := &sharedPoller{idle: make(chan *poller, 1)}
	s.idle <- p
	return s
}

// use calls f with exclusive access to the poller and to the other fields.
func (s *sharedPoller) use(f func(*poller)) {
	p := <-s.idle
	defer func() { s.idle <- p }()
	f(p)
}

// responses returns the service's responses by spec version, with their ages at the time of d. It updates the baseline.
func (s *sharedPoller) responses(d deploy) (byVersion map[uint64][]response) {
	s.use(func(p *poller) {
		byVersion = p.responses(d.now)
		if d.svc.GetSpecVersion() > s.specVersion {
			s.baseline, s.begunAt, s.specVersion = snapshot{}, firstSlotStart(d.svc.GetUpdate()), d.svc.GetSpecVersion()
		}
		if d.svc.GetSpecVersion() == s.specVersion && !rollout.IsOver(d.svc.GetUpdate().GetState()) {
			s.baseline.refresh(during(allVersions(byVersion), period{end: s.begunAt}, d.now), d.now)
		}
	})
	return byVersion
}

// beforeDeploy returns the responses from before the deploy of a spec version, if another service's rollout has stored them.
func (s *sharedPoller) beforeDeploy(specVersion uint64, now time.Time) (responses []response) {
	s.use(func(*poller) {
		if s.specVersion == specVersion {
			responses = s.baseline.at(now)
		}
	})
	return responses
}

// poll runs a round, unless another rollout has just run one.
func (s *sharedPoller) poll(ctx context.Context, st *state.State) {
	s.use(func(p *poller) {
		if time.Since(s.polledAt) >= fastPoll/2 {
			p.poll(ctx, st, fastPoll)
			s.polledAt = time.Now()
		}
	})
}

// wait waits for the calls in progress.
func (s *sharedPoller) wait() { s.use(func(p *poller) { p.calls.Wait() }) }

// snapshot preserves the responses of a past period. The proxies of a busy route overwrite them within seconds.
type snapshot struct {
	responses []response
	takenAt   time.Time
}

// refresh stores the period's responses, unless the proxies have lost some. It returns the stored ones with their current ages.
func (s *snapshot) refresh(responses []response, now time.Time) []response {
	if len(responses) >= len(s.responses) {
		s.responses, s.takenAt = responses, now
	}
	return s.at(now)
}

// at returns the stored responses with their ages at the given time.
func (s *snapshot) at(now time.Time) []response {
	aged := slices.Clone(s.responses)
	for i := range aged {
		aged[i].age += now.Sub(s.takenAt)
	}
	return aged
}

// routeRecord is the memory of one rollout about the route of a neighbor.
type routeRecord struct {
	// before has the responses from before the first slot, and migrated those between a migration and the first new task.
	before, migrated snapshot
}

// routeResponses are the responses of a routed neighbor in one round.
type routeResponses struct {
	route     string
	byVersion map[uint64][]response
	record    *routeRecord
}

// stackWatch collects the responses on a stack's routes for the rollouts of one service.
type stackWatch struct {
	// records belong to the rollout of specVersion. Their keys are service IDs.
	records     map[string]*routeRecord
	specVersion uint64
	// pollers are those of the last round, by service ID.
	pollers map[string]*sharedPoller
}

// poll runs a round for each routed neighbor. ctx must outlive all rollouts.
func (w *stackWatch) poll(ctx context.Context, d deploy, pollerOf func(serviceID string) *sharedPoller) {
	w.pollers = make(map[string]*sharedPoller)
	var rounds sync.WaitGroup
	for _, routed := range d.routed() {
		p := pollerOf(routed.GetId())
		w.pollers[routed.GetId()] = p
		rounds.Go(func() { p.poll(ctx, d.st) })
	}
	rounds.Wait()
}

// responses returns the results of the last round.
func (w *stackWatch) responses(d deploy) (all []routeResponses) {
	if w.specVersion != d.svc.GetSpecVersion() {
		w.records, w.specVersion = make(map[string]*routeRecord), d.svc.GetSpecVersion()
	}
	for _, routed := range d.routed() {
		p, polled := w.pollers[routed.GetId()]
		if !polled {
			continue
		}
		if w.records[routed.GetId()] == nil {
			w.records[routed.GetId()] = new(routeRecord)
		}
		all = append(all, routeResponses{routeName(routed), p.responses(d), w.records[routed.GetId()]})
	}
	return all
}

// trialOn returns the trial that compares a neighbor's responses since the first new task with those before the rollout.
// own is the trial on the service's own routes.
func (d deploy) trialOn(r routeResponses, own trial) trial {
	all, now := allVersions(r.byVersion), own.now
	t, since := own, d.firstStart()
	t.route, t.overlapping, t.next = r.route, false, nil
	t.previous = r.record.before.refresh(baselineIn(all, d.svc.GetUpdate(), now), now)
	for _, g := range d.gaps() {
		if !g.start.IsZero() {
			t.previous = outside(t.previous, period{g.start, g.end.Add(propagation)}, now)
		}
	}
	if since.IsZero() {
		return t
	}
	matchedAt := d.matchedAt()
	if d.hasMovedPort(d.svc) {
		since = later(since, matchedAt)
		if matchedAt.Equal(now) && guard.IsWarmingUp(t.stored) { // the errors came before the node had reported the new port
			t.stored = nil
		}
	}
	if m := d.migration(); !m.end.IsZero() {
		migrated := r.record.migrated.refresh(during(all, period{m.end, d.firstStart()}, now), now)
		if earlierOnes := outside(t.previous, period{m.start, now}, now); !stillWorks(migrated, earlierOnes) {
			t.previous, since = earlierOnes, later(since, d.replacedAt(d.begunOn(r.route)))
		}
	}
	t.next = withoutNodeFaults(withoutBadVersions(r.byVersion, now.Sub(since)))
	for i, one := range t.next { // the new version may have renamed its paths
		t.next[i].rejected = one.rejected && now.Add(-one.age).After(matchedAt)
	}
	return t.undiluted(d.replacedAt([]*clusterpb.Service{d.svc}))
}

// begunOn returns the service, and the changed servers that have started a slot and are judged by a route too. The rollout may
// complete before theirs, so waiting for any other server would leave the route unjudged.
func (d deploy) begunOn(route string) []*clusterpb.Service {
	return append(filter(d.servers(), func(svc *clusterpb.Service) bool {
		own := routeName(svc)
		return len(svc.GetUpdate().GetProgress()) > 0 && (own == "" || own == route)
	}), d.svc)
}

// undiluted drops the requests from before the last outgoing task stopped, if the later ones raise a doubt. The good responses
// of the outgoing tasks could otherwise hide a version that fails every request.
func (t trial) undiluted(replacedAt time.Time) trial {
	recent := t
	recent.next = within(t.next, t.now.Sub(replacedAt))
	if len(recent.next) < len(t.next) && pacing.IsDoubtful(judge(recent.evidence)) {
		return recent
	}
	return t
}

func allVersions(byVersion map[uint64][]response) []response {
	return slices.Concat(slices.Collect(maps.Values(byVersion))...)
}

// baselineIn returns the responses from before a rollout's first slot. A resumed rollout has started its slots again, so it
// uses the responses from before its start, if any are left.
func baselineIn(all []response, u *clusterpb.UpdateStatus, now time.Time) []response {
	if before := during(all, period{end: u.GetStartedAt().AsTime()}, now); u.GetResumedAt() != nil && len(before) > 0 {
		return before
	}
	return during(all, period{end: firstSlotStart(u)}, now)
}

// stillWorks reports whether the responses after a migration show that the outgoing versions can use the new schema.
func stillWorks(migrated, before []response) bool {
	is, was := tallyOf(migrated), tallyOf(before)
	return is.requests > 0 && is.errors*max(was.requests, 1) <= 2*was.errors*is.requests
}

// withoutBadVersions returns a routed neighbor's responses up to an age. It omits a version that has more errors than the
// others, because a fault behind the neighbor would affect all of them.
func withoutBadVersions(byVersion map[uint64][]response, age time.Duration) (kept []response) {
	recent, all := make(map[uint64][]response), tally{}
	for version, responses := range byVersion {
		recent[version] = within(responses, age)
		own := tallyOf(recent[version])
		all = tally{all.requests + own.requests, all.errors + own.errors}
	}
	for _, responses := range recent {
		if own := tallyOf(responses); !isWorse(own, tally{all.requests - own.requests, all.errors - own.errors}, versionDoubt) {
			kept = append(kept, responses...)
		}
	}
	return kept
}
