package trafficcheck

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/nodepool"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// fastPoll is the interval between rounds while a new task is younger than steadyPeriod. slowPoll applies otherwise.
	fastPoll = 250 * time.Millisecond
	slowPoll = 2 * time.Second
	// timePerSample slows the rounds of a service that is busy on many nodes, to at most 20,000 samples a second.
	timePerSample = 50 * time.Microsecond
)

// Store is the part of the replicated store that the check uses.
type Store interface {
	State() *state.State
	SubscribeTo(match func(state.Ref) bool) *raftstore.Subscription
	Propose(ctx context.Context, changes ...*raftpb.Change) error
}

// Config configures the check. All fields are required.
type Config struct {
	Store Store
	// Node opens a connection to a node's control port, without waiting for it to be established.
	Node func(id, addr string) (*grpc.ClientConn, error)
	Log  *slog.Logger
}

// Run checks the updates of routed services until ctx is done. It holds no connection while there is no such update.
func Run(ctx context.Context, cfg Config) error {
	sub := cfg.Store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindService })
	defer sub.Close()
	c := &checker{Config: cfg, nodes: nodepool.New(cfg.Node), watched: make(map[string]wait.Signal)}
	defer c.running.Wait()
	for svc := range cfg.Store.State().Services() {
		c.start(ctx, svc.GetId())
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-sub.C:
		}
		for ref := range sub.Take() {
			c.start(ctx, ref.ID)
		}
	}
}

// checker runs one goroutine for each update that needs a verdict.
type checker struct {
	Config
	nodes   *nodepool.Pool
	running sync.WaitGroup

	mu      sync.Mutex
	watched map[string]wait.Signal // by service ID; see pause
}

func (c *checker) start(ctx context.Context, serviceID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if changed, running := c.watched[serviceID]; running {
		changed.Notify()
	} else if needsVerdict(c.Store.State(), serviceID, time.Now()) {
		changed = wait.NewSignal()
		c.watched[serviceID] = changed
		c.running.Go(func() { c.watch(ctx, serviceID, changed) })
	}
}

// continues returns the current state, or false if the service's goroutine must end.
func (c *checker) continues(ctx context.Context, serviceID string) (*state.State, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if st := c.Store.State(); ctx.Err() == nil && needsVerdict(st, serviceID, time.Now()) {
		return st, true
	}
	delete(c.watched, serviceID)
	if len(c.watched) == 0 {
		c.nodes.CloseAll()
	}
	return nil, false
}

func (c *checker) watch(ctx context.Context, serviceID string, changed wait.Signal) {
	p := newPoller(serviceID, c.nodes)
	defer p.calls.Wait()
	polling, cancel := context.WithCancel(ctx)
	defer cancel()
	for st, ok := c.continues(ctx, serviceID); ok; st, ok = c.continues(ctx, serviceID) {
		start := time.Now()
		p.poll(polling, st, fastPoll)
		st = c.Store.State()
		svc, _ := st.Service(serviceID)
		if v := nextVerdict(st, svc, p.responses(time.Now()), time.Now()); v != nil {
			c.record(ctx, svc, v)
		}
		wait.Sleep(ctx, max(fastPoll, time.Duration(p.size())*timePerSample)-time.Since(start))
		pause(ctx, pollInterval(svc.GetUpdate(), start)-time.Since(start), changed)
	}
}

// pause waits for the next round. A change of the service ends the wait, because it may be a new slot or a new update.
func pause(ctx context.Context, d time.Duration, changed wait.Signal) {
	select {
	case <-ctx.Done():
	case <-changed:
	case <-time.After(d):
	}
}

// nextVerdict returns the verdict to store, or nil. To keep raft writes few, the counts of an unchanged result are updated
// only when they have doubled, and not after the update.
func nextVerdict(st *state.State, svc *clusterpb.Service, byVersion map[uint64][]response, now time.Time) *clusterpb.TrafficVerdict {
	if !needsVerdict(st, svc.GetId(), now) {
		return nil
	}
	u, e := svc.GetUpdate(), evidenceOf(st, svc, byVersion, now)
	stored := u.GetTraffic()
	if isInAftermath(u, now) {
		v := judgeAftermath(e, now.Sub(u.GetCompletedAt().AsTime()))
		if isFailed(v) == isFailed(stored) {
			return nil
		}
		return v
	}
	v := judge(e)
	same := v.GetResult() == stored.GetResult() && pacing.VerdictWait(v) == pacing.VerdictWait(stored)
	if same && (v.GetRequests() == 0 || v.GetRequests() < 2*stored.GetRequests()) {
		return nil
	}
	return v
}

func (c *checker) record(ctx context.Context, svc *clusterpb.Service, v *clusterpb.TrafficVerdict) {
	status := proto.CloneOf(svc.GetUpdate())
	status.Traffic = v
	// After a conflict with the updater, the next round stores the verdict.
	if err := c.Store.Propose(ctx, state.SetUpdateStatus(svc, status)); err != nil && ctx.Err() == nil && !errdefs.IsConflict(err) {
		c.Log.Warn("cannot store the verdict on an update's traffic", "service", svc.GetSpec().GetName(), "err", err)
	}
}

// pollInterval returns the time between two rounds. A bad version usually shows as soon as its first tasks serve.
func pollInterval(u *clusterpb.UpdateStatus, now time.Time) time.Duration {
	if rollout.IsOver(u.GetState()) {
		return aftermathPoll
	}
	for _, e := range u.GetProgress() {
		if e.GetDoneAt() == nil || now.Sub(e.GetRunningAt().AsTime()) < steadyPeriod {
			return fastPoll
		}
	}
	return slowPoll
}

// needsVerdict reports whether a service's traffic is checked now. That is the case in the aftermath of an update, and
// while an update of a routed service has started a slot and has not failed the check.
func needsVerdict(st *state.State, serviceID string, now time.Time) bool {
	svc, _ := st.Service(serviceID)
	u := svc.GetUpdate()
	if svc.GetSpec().GetUpdate().GetIgnoreTraffic() || !feature.UpdateWatch.In(st.Cluster()) {
		return false
	}
	inProgress := rollout.IsUnderWay(u.GetState()) && !rollout.IsRollback(u.GetState()) && len(u.GetProgress()) > 0
	return isInAftermath(u, now) || inProgress && !svc.GetPausedToZero() && !isFailed(u.GetTraffic()) && len(routetraffic.Routes(st, svc)) > 0
}

// evidenceOf sorts the responses to a service into those of its new and its previous version.
func evidenceOf(st *state.State, svc *clusterpb.Service, byVersion map[uint64][]response, now time.Time) evidence {
	u := svc.GetUpdate()
	e := evidence{next: byVersion[svc.GetSpecVersion()], sinceStart: now.Sub(u.GetStartedAt().AsTime())}
	e.elapsed = min(e.sinceStart, now.Sub(u.GetResumedAt().AsTime()))
	for version, responses := range byVersion {
		if isPrevious(svc, version) {
			e.previous = append(e.previous, responses...)
		}
	}
	for t := range st.TasksOf(svc.GetId()) {
		n, _ := st.Node(t.GetNodeId())
		e.overlapping = e.overlapping || lifecycle.TakesConnections(t, n) && isPrevious(svc, t.GetSpecVersion())
	}
	return e
}

// isPrevious reports whether a spec version stands for the last spec that was fully rolled out. A task that a rollback or
// a change of placement has left alone has an older version of that spec.
func isPrevious(svc *clusterpb.Service, version uint64) bool {
	if version == svc.GetSpecVersion() || rollout.FellShort(svc, version) {
		return false
	}
	last := rollout.Retreat(svc)
	return !slices.ContainsFunc(svc.GetHistory(), func(r *clusterpb.SpecRecord) bool {
		return r.GetSpecVersion() == version && version != last.GetSpecVersion() &&
			!spec.SameButPlacement(r.GetSpec().GetTask(), last.GetSpec().GetTask(), r.GetImages(), last.GetImages())
	})
}
