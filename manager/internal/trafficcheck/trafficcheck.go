package trafficcheck

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/nodepool"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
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
	Node    func(id, addr string) (*grpc.ClientConn, error)
	Contact Contact
	Log     *slog.Logger
}

// Run checks the updates of routed services and their stacks until ctx is done. It holds no connection while there is no such update.
func Run(ctx context.Context, cfg Config) error {
	sub := cfg.Store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindService })
	defer sub.Close()
	c := &checker{Config: cfg, nodes: nodepool.New(cfg.Node), watched: make(map[string]wait.Signal), shared: make(map[string]*sharedPoller)}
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
	// shared has the pollers of the routed neighbors of those services, by service ID.
	shared map[string]*sharedPoller
}

func (c *checker) start(ctx context.Context, serviceID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if changed, running := c.watched[serviceID]; running {
		changed.Notify()
	} else if needsWatch(c.Store.State(), serviceID) {
		changed = wait.NewSignal()
		c.watched[serviceID] = changed
		c.running.Go(func() { c.watch(ctx, serviceID, changed) })
	}
}

// continues returns the current state, or false if the service's goroutine must end.
func (c *checker) continues(ctx context.Context, serviceID string) (*state.State, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if st := c.Store.State(); ctx.Err() == nil && needsWatch(st, serviceID) {
		return st, true
	}
	delete(c.watched, serviceID)
	if len(c.watched) == 0 {
		c.nodes.CloseAll()
		for _, s := range c.shared {
			c.running.Go(s.wait)
		}
		clear(c.shared)
	}
	return nil, false
}

func (c *checker) sharedPollerOf(serviceID string) *sharedPoller {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shared[serviceID] == nil {
		c.shared[serviceID] = newSharedPoller(newPoller(serviceID, c.nodes))
	}
	return c.shared[serviceID]
}

// round has the results of one round of polls.
type round struct {
	// own are the responses on the service's own routes, by spec version.
	own       map[uint64][]response
	others    []routeResponses
	usedPorts []uint32
	// beforeDeploy are the responses on the service's own routes from before the first rollout of its deploy.
	beforeDeploy []response
}

// size returns the number of responses.
func (r round) size() (n int) {
	for _, route := range append([]routeResponses{{byVersion: r.own}}, r.others...) {
		for _, responses := range route.byVersion {
			n += len(responses)
		}
	}
	return n
}

func (c *checker) watch(ctx context.Context, serviceID string, changed wait.Signal) {
	p, neighbors, losses := newPoller(serviceID, c.nodes), new(stackWatch), new(lossWatch)
	defer p.calls.Wait()
	polling, cancel := context.WithCancel(ctx)
	defer cancel()
	for st, ok := c.continues(ctx, serviceID); ok; st, ok = c.continues(ctx, serviceID) {
		start := time.Now()
		svc, _ := st.Service(serviceID)
		if len(routetraffic.Routes(st, svc)) > 0 {
			p.poll(polling, st, fastPoll)
		}
		if needsVerdict(st, svc, start) {
			neighbors.poll(ctx, deployOf(st, svc, start), c.sharedPollerOf)
		}
		r, measured := round{usedPorts: p.usedPorts(polling, st, svc)}, svc.GetSpecVersion()
		st = c.Store.State()
		isUnconfirmed := false
		if svc, _ = st.Service(serviceID); svc.GetSpecVersion() == measured {
			now := time.Now()
			d := deployOf(st, svc, now)
			r.own, r.others = p.responses(now), neighbors.responses(d)
			r.beforeDeploy = c.sharedPollerOf(serviceID).beforeDeploy(measured, now)
			if needsVerdict(st, svc, now) {
				d.loss = losses.observe(d, c.Contact)
			}
			var status *clusterpb.UpdateStatus
			status, isUnconfirmed = d.nextStatus(r)
			losses.setFailing(isUnconfirmed, now)
			c.record(ctx, svc, status)
		}
		wait.Sleep(ctx, max(fastPoll, time.Duration(r.size())*timePerSample)-time.Since(start))
		if !isUnconfirmed {
			pause(ctx, pollInterval(svc.GetUpdate(), start)-time.Since(start), changed)
		}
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

// nextStatus returns the rollout's status with the results of a round. isUnconfirmed is set if it omits a failure that may be
// the first sign of a lost node.
func (d deploy) nextStatus(r round) (status *clusterpb.UpdateStatus, isUnconfirmed bool) {
	st, svc, now := d.st, d.svc, d.now
	status = proto.CloneOf(svc.GetUpdate())
	status.UsedPorts = listening.Union(status.GetUsedPorts(), r.usedPorts)
	if !needsVerdict(st, svc, now) {
		return status, false
	}
	if status.GetState() == clusterpb.UpdateStatus_STATE_ROLLBACK_STARTED {
		noteFailingVersions(status, svc.GetSpecVersion(), r.own)
	}
	if t, hasEvidence := d.chooseTrial(trialOf(st, svc, r.own, now), r); hasEvidence {
		v := d.nextVerdict(t)
		// While old tasks serve, the proxy sends them the requests that cannot reach a lost node.
		isUnconfirmed = isFailed(v) && !t.overlapping && !d.loss.isConfirmed
		if v != nil && !isUnconfirmed {
			status.Traffic = v
		}
	}
	return format.Strip(st.Cluster(), status), isUnconfirmed
}

// nextVerdict returns the verdict to store, or nil. To keep raft writes few, the counts of an unchanged result are updated
// only when they have doubled, and not after the update.
func (d deploy) nextVerdict(t trial) *clusterpb.TrafficVerdict {
	switch u := d.svc.GetUpdate(); {
	case isInAftermath(u, d.now):
		return d.aftermath(t)
	case u.GetAutomaticRollback() || isFailed(t.stored):
		return nil
	}
	var v *clusterpb.TrafficVerdict
	if feature.NarrowGuards.In(d.st.Cluster()) {
		v = d.verdict(t)
	} else { // the status cannot record a warm-up
		v = judge(t.evidence)
	}
	same := v.GetResult() == t.stored.GetResult() && pacing.VerdictWait(v) == pacing.VerdictWait(t.stored) && proto.Equal(v.GetRetryAt(), t.stored.GetRetryAt())
	if same && v.GetRoute() == t.stored.GetRoute() && (v.GetRequests() == 0 || v.GetRequests() < 2*t.stored.GetRequests()) {
		return nil
	}
	return v
}

func (c *checker) record(ctx context.Context, svc *clusterpb.Service, status *clusterpb.UpdateStatus) {
	if proto.Equal(status, svc.GetUpdate()) {
		return
	}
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
	if guard.IsWarmingUp(u.GetTraffic()) {
		return fastPoll
	}
	for _, e := range u.GetProgress() {
		if e.GetDoneAt() == nil || now.Sub(e.GetRunningAt().AsTime()) < steadyPeriod {
			return fastPoll
		}
	}
	return slowPoll
}

// needsWatch reports whether a service needs a goroutine.
func needsWatch(st *state.State, serviceID string) bool {
	svc, _ := st.Service(serviceID)
	return needsVerdict(st, svc, time.Now()) || needsPorts(st, svc)
}

// needsVerdict reports whether a service's traffic is checked now. That is the case in the aftermath of a rollout, and
// once a rollout has started a slot, if the service or its stack has a route.
func needsVerdict(st *state.State, svc *clusterpb.Service, now time.Time) bool {
	u := svc.GetUpdate()
	gate := feature.UpdateWatch
	if rollout.IsRollback(u.GetState()) {
		gate = feature.NarrowGuards
	}
	if !guard.ChecksTraffic(svc) || !gate.In(st.Cluster()) {
		return false
	}
	inProgress := rollout.IsUnderWay(u.GetState()) && len(u.GetProgress()) > 0
	return isInAftermath(u, now) || inProgress && !svc.GetPausedToZero() && hasRoutes(st, svc, now)
}

func hasRoutes(st *state.State, svc *clusterpb.Service, now time.Time) bool {
	return len(routetraffic.Routes(st, svc)) > 0 || len(deployOf(st, svc, now).routed()) > 0
}
