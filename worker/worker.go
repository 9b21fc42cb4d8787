package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/dispatcher/agent"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/host/nodeaddr"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/report"
	"github.com/muster/muster/worker/runconfig"
	"github.com/muster/muster/worker/state"
	"github.com/muster/muster/worker/task"
)

// Worker is the agent of one node.
type Worker struct {
	cfg      Config
	instance string // ID of this run of the daemon; see dispatchpb.Register
	dataAddr string
	// noInbound is ingress.Node.NoInbound of this node.
	noInbound bool

	tasks       *tasks
	writers     *writerGate
	mesh        *mesh
	dnsSync     *dnsSync
	pendingVIPs pendingVIPs
	stalePeers  stalePeers
	lostPeers   lostPeers
	attemptHold attemptHold
	steering    steering
	images      *imageReporter
	volumes     *volumeReporter
	leases      *leases
	inventory   *inventoryGate
	describer   *describer
	logs        *logPublisher
	sweeper     *sweeper
	reports     *report.Queue

	due     wait.Signal // the session may have something to send
	files   wait.Signal // the live files of a task may be out of date
	routing latch       // see Routing
	session latch       // see AwaitSession
	// assigned is set once the controllers have the full assignment set of the latest session.
	assigned atomic.Bool

	mu      sync.Mutex
	desired *desiredState
	// applied is the highest index programmed in the kernel. acked is the highest index acknowledged
	// in this session.
	applied, acked uint64
	rejection      error // see Refusal
	failure        error // see AwaitSession
	// sessionEnded is closed when the latest session ends. It is nil before the first session.
	sessionEnded <-chan struct{}
	// disconnectedAt is when the latest session ended, or when the worker was created. It is zero during a session.
	disconnectedAt time.Time
}

// New returns a worker that resumes from cfg.State.
func New(cfg Config) (*Worker, error) {
	saved, err := cfg.State.Load()
	if err != nil {
		return nil, err
	}
	w := &Worker{
		cfg: cfg, instance: newInstance(), disconnectedAt: time.Now(),
		due: wait.NewSignal(), files: wait.NewSignal(), routing: newLatch(), session: newLatch(), desired: restoreDesired(cfg.NodeID, saved),
	}
	w.dnsSync = newDNSSync(cfg.Names, cfg.Log, w.due.Notify)
	w.mesh = newMesh(cfg.Plane, w.dnsSync)
	w.mesh.desiredIndex = func() uint64 { return w.currentDesired().index }
	w.mesh.guardOf = func(taskID string) (uint64, bool) {
		h := w.currentDesired()
		return h.index, len(guardsOf(h, h.tasks[taskID].GetTask())) > 0
	}
	w.reports = report.New(w.due.Notify)
	w.images = &imageReporter{images: cfg.Images, log: cfg.Log, changed: w.due.Notify}
	w.volumes = &volumeReporter{volumes: cfg.Volumes, log: cfg.Log, changed: w.due.Notify, relist: wait.NewSignal(), fenced: wait.NewSignal()}
	w.leases = newLeases(w)
	w.volumes.fence = w.leases.Report
	w.volumes.order(w.desired.settings)
	w.inventory = newInventoryGate(cfg.Provisional)
	w.describer = &describer{describe: cfg.Describe, conditionsChanged: cfg.Troubles, renewed: cfg.Renewed, log: cfg.Log, changed: w.due.Notify, stopping: newLatch()}
	w.writers = newWriterGate(cfg, func() map[string]task.Snapshot { return w.tasks.snapshots() })
	w.tasks = w.newTasks(saved)
	w.logs = newLogPublisher(cfg, w.tasks)
	w.sweeper = &sweeper{tasks: w.tasks, executor: cfg.Executor, log: cfg.Log, due: wait.NewSignal()}
	for id := range saved.Statuses {
		if saved.Tasks[id] == nil {
			if err := cfg.State.Forget(id); err != nil {
				return nil, err
			}
		}
	}
	return w, nil
}

// newTasks restores the tasks that an earlier run of the daemon saved.
func (w *Worker) newTasks(saved *state.Saved) *tasks {
	restarter, _ := w.cfg.Executor.(executor.Restarter)
	t := &tasks{
		cfg: task.Config{
			Executor: w.cfg.Executor, Freezer: w.cfg.Freezer, Mesh: w.mesh, Log: w.cfg.Log,
			Save: w.cfg.State.SaveStatus, Report: w.reports.Put,
			RestartsEnabled: func() bool { return feature.RestartInPlace.In(w.currentDesired().settings) },
			Restarter:       restarter, ReachesLeader: w.reachesLeader, SharesStorage: w.writers.sharesStorage, Copies: w.writers.copies,
			HostStopping: w.describer.stopping.closed,

			Admit:     w.writers.admit,
			Fence:     w.leases.admit,
			Nodes:     func() int { return len(w.currentDesired().peerList()) + 1 },
			NodeIP:    func() string { return w.dataAddr },
			Routed:    func(taskID string) bool { return len(w.currentDesired().routed[taskID]) > 0 },
			Targets:   func(t *clusterpb.Task) []uint16 { return awaitedPorts(w.currentDesired(), t) },
			IsAlone:   func(t *clusterpb.Task) bool { return isAlone(w.currentDesired(), t) },
			Listeners: w.mesh.listeners,
			Links:     func(t *clusterpb.Task) []string { return serviceLinks(w.currentDesired(), t.GetSpec()) },
			Changed: func() {
				w.mesh.due.Notify()
				w.writers.notify()
				w.files.Notify()
			},
		},
		onRemoved: w.deleteState,
		byID:      make(map[string]*task.Controller),
		chosen:    make(map[string][]*clusterpb.Port),
		mesh:      w.desired.ports,
		own:       w.desired.ownPorts(w.cfg.Own),
	}
	for id, a := range saved.Tasks {
		t.add(a, saved.Statuses[id])
	}
	return t
}

// Routing is closed once the kernel has applied a desired state that was received in this run. The
// node then serves published ports like the other nodes.
func (w *Worker) Routing() <-chan struct{} { return w.routing.closed }

// AwaitSession waits until a manager has accepted a session in this run. If ctx ends first, it
// returns the reason why the node could not register.
func (w *Worker) AwaitSession(ctx context.Context) error {
	select {
	case <-w.session.closed:
		return nil
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.rejection, w.failure, context.Cause(ctx))
}

// DisconnectedFor returns how long the worker has been without a session. It returns 0 during a session.
func (w *Worker) DisconnectedFor() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.disconnectedAt.IsZero() {
		return 0
	}
	return time.Since(w.disconnectedAt)
}

// Run reconciles the node with the managers' desired state until ctx is done. It then leaves
// containers, network and mesh unchanged.
func (w *Worker) Run(ctx context.Context) error {
	desc, err := w.cfg.Describe(ctx)
	if err != nil {
		return fmt.Errorf("describe the node: %w", err)
	}
	w.dataAddr = desc.GetDataAddr()
	w.noInbound = nodeaddr.IsTunneled(desc.GetControlAddr())
	node := runconfig.Node(desc.GetHostname())
	node.IP = w.dataAddr
	w.writers.resume(node, w.hasLeader)
	w.forwardSettings(w.currentDesired())
	if w.cfg.RelayKube != nil {
		defer w.cfg.RelayKube(nil, nil)
	}

	g, ctx := errgroup.WithContext(ctx)
	// Start the mesh first: tasks that are already running must not drop out of the mesh.
	g.Go(func() error { return w.mesh.run(ctx, w.refresh) })
	w.tasks.run(ctx, g)
	g.Go(func() error { return w.writers.watchStrays(ctx) })
	if x, ok := w.cfg.Executor.(fileRefresher); ok {
		l := &liveFiles{executor: x, tasks: w.tasks.snapshots, changed: w.files, renewed: w.cfg.Renewed, nodeIP: w.dataAddr, log: w.cfg.Log}
		g.Go(func() error { return l.run(ctx) })
	}
	g.Go(func() error { return w.leases.Run(ctx) })
	g.Go(func() error { return w.sweeper.run(ctx) })
	g.Go(func() error { return w.inventory.whenOpen(ctx, w.images.run) })
	g.Go(func() error { return w.inventory.whenOpen(ctx, w.images.runStore) })
	g.Go(func() error { return w.inventory.whenOpen(ctx, w.volumes.run) })
	g.Go(func() error { return w.describer.run(ctx) })
	g.Go(func() error { return w.logs.run(ctx) })
	g.Go(func() error { return followChanges(ctx, w.cfg.Proxy, w.due.Notify) })
	g.Go(func() error { return followChanges(ctx, w.cfg.Paths, w.mesh.due.Notify) })
	g.Go(func() error {
		defer w.leases.waiveForStop(ctx)
		return agent.Run(ctx, agent.Config{
			Managers: w.managers, Local: w.cfg.Local, Dial: w.cfg.Dial, Handler: (*handler)(w), Log: w.cfg.Log,
			Superseded: w.cfg.Announced, Refused: (*handler)(w).recordRejection, Failed: (*handler)(w).failed, Disconnected: w.leases.extend,
			Registered: w.currentDesired().settings != nil, LinkSlack: w.cfg.LinkSlack, Reregister: w.inventory.reregister,
		})
	})
	return g.Wait()
}

// Applied reports that the desired state (ingress.Want) with the given index is programmed in the kernel. The index is
// 0 if the Want was built from the node's saved state.
func (w *Worker) Applied(index uint64) {
	w.mesh.applied(index)
	if index > 0 {
		w.routing.set()
	}
	w.mu.Lock()
	w.applied = max(w.applied, index)
	w.mu.Unlock()
	if w.pendingVIPs.waits.Load() {
		w.mesh.due.Notify()
	}
	w.due.Notify()
}

// kernelIndex returns the highest index programmed in the kernel.
func (w *Worker) kernelIndex() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.applied
}

// Named reports that the resolver has applied the update with the given index.
func (w *Worker) Named(index uint64) { w.dnsSync.acknowledge(index) }

// Observed yields each task on the node with the status that the node observed last.
func (w *Worker) Observed(yield func(*clusterpb.Task, *clusterpb.TaskStatus) bool) {
	for _, s := range w.tasks.snapshots() {
		if !yield(s.Task, s.Status) {
			return
		}
	}
}

// Networks returns the cluster's networks as last received from managers.
func (w *Worker) Networks() []*dispatchpb.Network { return w.currentDesired().settings.GetNetworks() }

// Peers returns the other nodes that are not down, as last received from managers.
func (w *Worker) Peers() []*dispatchpb.Peer { return w.currentDesired().peerList() }

// Refusal returns the error with which a manager has rejected this node since its last session, or
// nil.
func (w *Worker) Refusal() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rejection
}

// Unrecorded returns the number of task statuses that managers have not recorded yet.
func (w *Worker) Unrecorded() int { return w.reports.Len() }

// currentDesired returns the desired state last received from managers.
func (w *Worker) currentDesired() *desiredState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.desired
}

// refresh returns the current desired state of the node's kernel, and sends the matching records to
// the resolver and the proxy.
func (w *Worker) refresh() *ingress.Want {
	// Read the tasks before the desired state. A task is attached before it reaches the ready state, so a Want never
	// omits a task that an older Want had.
	snapshots := w.tasks.snapshots()
	isLeaderless := !w.hasLeader() // likewise, so that an outdated Want never counts as current
	h := w.currentDesired()
	avoid := w.unreachable(h, isLeaderless)
	h = w.steering.apply(h, avoid)
	// A task waits for the resolver before it starts, so the relay comes first.
	if w.cfg.RelayKube != nil {
		w.cfg.RelayKube(podNamespaces(snapshots, w.cfg.Names.Netns), h.settings.GetKubeManagers())
	}
	local := cmp.Or(w.cfg.PrivateAddr, w.dataAddr)
	if w.cfg.Names != nil {
		if d := directoryOf(h, snapshots, w.cfg.NodeID, local, w.cfg.Names.Netns); d != nil {
			w.dnsSync.send(d, w.pendingVIPs.withhold(d, h.index, w.kernelIndex()))
		}
	}
	if w.cfg.TrustProxies != nil {
		w.cfg.TrustProxies(h.settings.GetTrustedProxies())
	}
	if w.cfg.LocateProxy != nil {
		w.cfg.LocateProxy(h.self.ID, h.self.Zone)
	}
	if w.cfg.IndexProxy != nil {
		w.cfg.IndexProxy(h.settings.GetSelfIndex())
	}
	if w.cfg.Proxy != nil {
		w.cfg.Proxy.Set(h.hosts, notServing(h, snapshots), h.index)
	}
	want := wantOf(h, snapshots, w.cfg.NodeID, local, w.cfg.Own...)
	if want != nil {
		want.Self.NoInbound, want.Leaderless = w.noInbound, isLeaderless
		if local != w.dataAddr {
			want.Self.Public = parseAddr(w.dataAddr)
		}
		w.stalePeers.apply(want, h, avoid.Silent, w.mayRelay(h), w.mesh.due.Notify)
		w.lostPeers.retain(want, h, w.mesh.due.Notify)
	}
	return want
}

// recovery returns the minimum recovery epoch that a manager must have, and the managers that announced the recovery.
func (w *Worker) recovery() (epoch uint64, managers []string) {
	if w.cfg.Recovery != nil {
		epoch, managers = w.cfg.Recovery()
	}
	return max(epoch, w.currentDesired().settings.GetEpoch()), managers
}

// managers returns the manager addresses to try. They come from the last list that the cluster sent, from the managers
// that announced a recovery, and from the configuration. The cluster's list is skipped if it predates the recovery.
func (w *Worker) managers() (all []string) {
	epoch, announced := w.recovery()
	named := w.currentDesired().settings
	if named.GetEpoch() < epoch {
		named = nil
	}
	for _, addr := range slices.Concat(named.GetManagers(), announced, w.cfg.Managers) {
		if !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

// forwardSettings forwards the settings and peers from managers to the rest of the daemon.
func (w *Worker) forwardSettings(h *desiredState) {
	if w.cfg.Heard == nil || h.settings == nil {
		return
	}
	w.cfg.Heard(h.settings, h.peerList())
}

// deleteState deletes the stored state of a task that has been completely removed.
func (w *Worker) deleteState(id string) {
	w.reports.Forget(id)
	w.writers.evict(id)
	if err := w.cfg.State.Forget(id); err != nil {
		w.cfg.Log.Warn("cannot delete a removed task from the node's state", "task", id, "err", err)
	}
	w.mesh.due.Notify()
}
