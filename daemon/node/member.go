package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/daemon/connect"
	"github.com/muster/muster/daemon/internal/legacy"
	"github.com/muster/muster/daemon/internal/samplelog"
	"github.com/muster/muster/daemon/metrics"
	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager"
	"github.com/muster/muster/manager/ca"
	"github.com/muster/muster/manager/forward"
	"github.com/muster/muster/manager/founding"
	"github.com/muster/muster/manager/why"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	memberpb "github.com/muster/muster/proto/member/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/transport"
	"github.com/muster/muster/worker"
	"github.com/muster/muster/worker/examine"
	"github.com/muster/muster/worker/inside"
	"github.com/muster/muster/worker/notes"
	"github.com/muster/muster/worker/state"
	"github.com/muster/muster/worker/stats"
	"github.com/muster/muster/worker/trouble"
)

// firstElectionTimeout limits how long the first manager waits for its own election.
const firstElectionTimeout = 30 * time.Second

// member holds the components that run only while this node is in a cluster.
type member struct {
	node     *Node
	log      *slog.Logger
	settings address.Settings
	holder   *mtls.Holder
	renew    wait.Signal // signal to renew the certificate immediately
	wanted   *mtls.Wanted
	connect  connect.Connector
	fence    legacy.Fence
	joining  bool // a join started this member

	store   *raftstore.Store // nil on workers
	manager *manager.Manager // nil on workers
	worker  *worker.Worker
	inside  *inside.Server
	machine *Machine
	gossip  *gossiper
	roles   *roleFollower
	// Audit records and events have separate queues, so that neither delays the other.
	events, records *notes.Recorder

	stats    *stats.Sampler
	samples  *samplelog.Log
	guard    *stateGuard
	followUp examine.FollowUp

	recoveryPeer    *recoveryPeer
	kubeCertificate kubeCertificate

	listener *listen.Listener
	targets  *forward.Inside // serves the calls that target this node
	uplink   *forward.Uplink // carries task events, and a worker's reads, to a manager

	cancel   context.CancelFunc
	stopping <-chan struct{} // closed by cancel
	done     chan error
}

// startMember starts this node as a member. With from.founding, it bootstraps a new cluster, and the node is the
// leader on return. ctx applies only to startup: the member runs until stop is called.
func (n *Node) startMember(ctx context.Context, s address.Settings, credentials *mtls.Credentials, from origin) (*member, error) {
	m := &member{node: n, log: n.log, settings: s, holder: &mtls.Holder{}, renew: wait.NewSignal(), done: make(chan error, 1)}
	m.holder.Set(credentials)
	m.joining = from.manager != ""
	m.wanted = mtls.NewWanted()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return n.cfg.Network.Dial(ctx, s.DialAddr(addr))
	}
	m.connect = connect.Connector{Dial: dial, Credentials: m.holder.Current, Renewed: m.holder.Renewed, LinkSlack: n.cfg.linkSlack(), Pool: &connect.Pool{}}
	m.fence = legacy.Fence{Active: legacy.IsMigrated(n.cfg.StateDir), Connect: m.connect.Node, Log: n.log}
	n.peers.Use(m.holder)
	port, err := n.cfg.Network.Listen(s.Listen.String())
	if err != nil {
		return nil, s.ExplainListen(err)
	}
	port = apiOverHTTPS{m}.extend(port) //nolint:contextcheck // the listener runs until it is closed, and ctx applies only to startup
	m.listener = listen.New(port, controlPort{m}.tlsSettings().TLS(), m.log.With("part", "port"))
	m.listener.IsNode = controlPort{m}.isNode
	run, err := m.assemble(ctx)
	if err != nil {
		return nil, errors.Join(err, port.Close())
	}
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	m.cancel, m.stopping = cancel, runCtx.Done()
	go func() {
		err := run(runCtx)
		m.done <- err
		if runCtx.Err() == nil { // unexpected exit
			n.failed <- fmt.Errorf("this node can no longer be a member: %w", err)
		}
	}()
	if from.founding != nil {
		if err := m.bootstrap(ctx, from.founding); err != nil {
			return nil, errors.Join(err, m.stop())
		}
	}
	return m, nil
}

// assemble creates the components and returns a function that runs them all.
func (m *member) assemble(ctx context.Context) (run func(context.Context) error, err error) {
	m.gossip, m.roles, m.uplink = newGossiper(m), newRoleFollower(m), newUplink(m)
	if m.recoveryPeer, err = newRecoveryPeer(m); err != nil {
		return nil, err
	}
	m.events, m.records = notes.New(m.uplink.Call, m.log.With("part", "events")), notes.New(m.callManager, m.log.With("part", "audit"))
	if m.machine, err = m.node.cfg.Machine(func(index uint64) { m.worker.Applied(index) }, func(index uint64) { m.worker.Named(index) }); err != nil {
		return nil, err
	}
	if m.isManager() {
		err = m.assembleManager(ctx)
	} else { // wipe the raft state, in case the node was demoted
		store := m.node.cfg.raft("")
		err = store.Wipe()
	}
	if err != nil {
		return nil, err
	}
	db, err := m.assembleWorker()
	if err != nil {
		return nil, errors.Join(err, m.closeStore(ctx))
	}
	if m.targets, err = forward.NewInside(func(s grpc.ServiceRegistrar) { registerTargets(s, m) }, (controlPort{m}).effectiveRole, nil); err != nil {
		return nil, errors.Join(err, db.Close(), m.closeStore(ctx))
	}
	return func(ctx context.Context) error {
		defer m.uplink.Close()
		defer m.connect.Pool.Close()
		defer m.recoveryPeer.stop()
		err := m.run(ctx)
		return errors.Join(err, db.Close())
	}, nil
}

// assembleManager creates the control plane of a voting node.
func (m *member) assembleManager(ctx context.Context) error {
	cfg := m.node.cfg.raft(m.identity().NodeID)
	cfg.Stream = transport.New(m.fence.Listener(m.listener.For(listen.ProtocolRaft)), m.settings.Advertise.String(), m.fence.Dialer(m.connect.Raft))
	cfg.Audit = m.node.audit.Log.Applying(ctx)
	cfg.Recovered, m.node.recovered = m.node.recovered, nil
	var err error
	if m.store, err = raftstore.Open(ctx, cfg); err != nil {
		return err
	}
	m.manager, err = manager.New(manager.Config{
		Store:   m.store,
		Dial:    m.connect.Forwarding,
		Node:    m.connect.Node,
		Connect: m.connect.Dial, LinkSlack: m.node.cfg.linkSlack(),
		Images: m.node.cfg.Images,
		Gossip: m.gossip.view,
		Log:    m.log,

		Diagnoser:    &why.Manager{Store: m.store, Nodes: m.nodeClient()},
		NodeFindings: func() []*clusterpb.Finding { return m.node.findingsOf(m.node.cfg.Troubles.Failures()) },
		Hostname:     m.node.cfg.Name,
		Version:      m.node.cfg.Version,
		PluginDir:    m.node.cfg.PluginDir,
		ExternalCA:   ca.Client{Dial: m.node.cfg.Network.Dial, Credentials: m.holder.Current},
	})
	return err
}

// closeStore closes a store that was never run.
func (m *member) closeStore(ctx context.Context) error {
	if m.store == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	return m.store.Run(ctx)
}

// assembleWorker creates the agent and opens its task database.
func (m *member) assembleWorker() (*state.DB, error) {
	dir := m.node.cfg.workerDir()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create worker directory: %w", err)
	}
	db, err := state.Open(filepath.Join(dir, "tasks.db"), &m.node.cfg.keys.Keys)
	if err != nil {
		return nil, err
	}
	m.guard = newStateGuard(m, db)
	if m.worker, err = m.newWorker(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	m.stats = stats.New(stats.Config{NodeName: m.node.cfg.Name, Tasks: m.worker.Observed, Meter: m.machine.Meter, Log: m.log.With("part", "stats")})
	m.samples = samplelog.New(m.node.cfg.sampleDir())
	m.inside = &inside.Server{Runtime: m.machine.Inside, Controllers: m.worker.Controllers, Record: m.events.Record, Log: m.log.With("part", "inside")}
	return db, nil
}

// run runs all components until ctx is done or one of them fails. The worker disconnects gracefully
// while the manager is still serving, and the port closes last.
func (m *member) run(ctx context.Context) error {
	inner, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	base, _ := errgroup.WithContext(inner)
	g, gctx := errgroup.WithContext(ctx)
	// Register the protocols before the listener runs, because its Run method reads the registrations.
	calls, server := m.listener.For(listen.ProtocolGRPC), controlPort{m}.server(nodeLimits(m.isManager())) //nolint:contextcheck // each call has its own context
	anonListener, anonServer := m.listener.ForStrangers(), controlPort{m}.server(unauthenticatedLimits())  //nolint:contextcheck // each call has its own context
	known, users := m.listener.ForUsers(controlPort{m}.users()), controlPort{m}.server(userLimits())       //nolint:contextcheck // each call has its own context
	podAccess{m}.accept(inner)
	base.Go(func() error { return m.listener.Run(inner) })
	if m.manager != nil {
		base.Go(func() error { return m.listener.Watch(inner, controlPort{m}.checkPeer) })
	}
	base.Go(func() error { return listen.Serve(inner, server, calls) })
	base.Go(func() error { return listen.Serve(inner, anonServer, anonListener) })
	base.Go(func() error { return listen.Serve(inner, users, known) })
	g.Go(func() error { return m.targets.Run(gctx) })
	g.Go(func() error { return m.inside.Run(gctx) })
	g.Go(func() error { return m.guard.run(gctx) })
	g.Go(func() error { return m.machine.Run(gctx) })
	g.Go(func() error { return m.node.cfg.Troubles.Attach(gctx, m.machine.Troubles, m.memberChecks()) })
	g.Go(func() error { return m.machine.Plane.Run(gctx) })
	g.Go(func() error { return m.diagnosisServer().RepeatProbes(gctx, m.passiveEvidence()) })
	if m.node.cfg.KeepStats {
		g.Go(func() error { return m.stats.Run(gctx) })
		g.Go(func() error { return m.sampleRecorder().Run(gctx) })
	}
	if exporter := m.node.cfg.Metrics; exporter != nil {
		g.Go(func() error { return exporter.Export(gctx, m.metricsSource()) })
	}
	// Stop the manager only after the worker, because the manager may have to record the worker's graceful disconnect.
	managing, resign := context.WithCancel(context.WithoutCancel(gctx))
	g.Go(func() error {
		defer resign()
		return m.worker.Run(gctx)
	})
	g.Go(func() error { return m.gossip.run(gctx) })
	g.Go(func() error { return m.roles.run(gctx) })
	g.Go(func() error { return m.events.Run(gctx) })
	g.Go(func() error { return m.records.Run(gctx) })
	g.Go(func() error { return m.renewer().Run(gctx, m.log.With("part", "certificate")) })
	if m.manager != nil {
		g.Go(func() error { return m.manager.Run(managing) })
	}
	err := g.Wait()
	stop()
	return errors.Join(err, base.Wait(), m.node.peers.Close())
}

// stop stops all components and waits for them. Containers keep running.
func (m *member) stop() error {
	m.cancel()
	return <-m.done
}

// bootstrap initializes the empty store with the new cluster.
func (m *member) bootstrap(ctx context.Context, f *founding.Founding) error {
	ctx, cancel := context.WithTimeoutCause(ctx, firstElectionTimeout, fmt.Errorf("the new cluster has no leader after %s: %w", firstElectionTimeout, errdefs.ErrUnavailable))
	defer cancel()
	if err := m.store.Bootstrap(ctx); err != nil {
		return err
	}
	if err := m.store.AwaitLeadership(ctx); err != nil {
		return err
	}
	return m.store.Propose(ctx, f.Changes()...)
}

// voteTimeout limits how long a new manager waits to become a voter. The manager must receive the entire log before it
// can vote.
const voteTimeout = 45 * time.Second

// requestVoterRole requests that the managers add this node as a voter, or update its address if the node is already a
// voter.
func (m *member) requestVoterRole(ctx context.Context, managers func() []string) error {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	err := m.connect.AskAny(ctx, managers, func(_ context.Context, conn *grpc.ClientConn) error {
		if err := m.guard.lockBeforeJoining(ctx, conn); err != nil {
			return err
		}
		// Use the outer ctx with its full timeout, because copying the log may take long. Keepalive detects an
		// unresponsive manager.
		_, err := memberpb.NewMemberServiceClient(conn).AddManager(ctx, &memberpb.AddManagerRequest{Addr: m.settings.Advertise.String(), MaxFormat: format.Newest})
		return err
	})
	if err != nil {
		return fmt.Errorf("become a manager: %w", err)
	}
	return nil
}

// registrationTimeout limits how long a new member waits for its first session. It is long enough for an election to
// finish, and for the lease of a former node with the same address to expire.
const registrationTimeout = 20 * time.Second

// awaitRegistration returns an error if the leader does not accept this node as a worker.
func (m *member) awaitRegistration(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, registrationTimeout, call.ErrNoLeader())
	defer cancel()
	if err := m.worker.AwaitSession(ctx); err != nil {
		return fmt.Errorf("this node (advertised as %s, listening on %s) could not register within %s, and is not in a cluster: %w",
			m.settings.Advertise, m.settings.Listen, registrationTimeout, err)
	}
	return nil
}

// routingTimeout limits the wait for a new member to start routing.
const routingTimeout = 5 * time.Second

// awaitRouting waits until this node has registered with a manager and applied its routes. A script's next command then
// finds the node ready, with its images reported and the cluster's ports published. If the wait times out, the node is
// still a member.
func (m *member) awaitRouting(ctx context.Context) {
	select {
	case <-m.worker.Routing():
	case <-ctx.Done():
	case <-time.After(routingTimeout):
	}
}

func (m *member) identity() mtls.Identity { return m.holder.Current().Identity }

func (m *member) isManager() bool { return m.identity().Role == clusterpb.NodeRole_NODE_ROLE_MANAGER }

// condition returns the condition that keeps this node from working, or nil.
func (m *member) condition() error { return m.holder.Current().Check(time.Now()) }

// metricsSource returns the source of /metrics for a member's components.
func (m *member) metricsSource() metrics.Member {
	e := metrics.Member{Name: m.node.cfg.Name, Version: m.node.cfg.Version, Credentials: m.holder.Current}
	e.Figures = func() metrics.Figures {
		failures := m.node.cfg.Troubles.Failures()
		conditions, warnings := trouble.Texts(failures)
		f := metrics.Figures{
			Troubles: len(conditions), Warnings: len(warnings), Unrecorded: m.worker.Unrecorded(),
			MeshIndex: m.machine.Plane.Index(), MeshRepairs: m.machine.Plane.Repairs(), MeshSyncs: m.machine.MeshSyncs(),
			DNS: m.machine.DNSStats(), Tasks: m.stats.Running(),
			Findings: m.node.findingsOf(slices.Concat(failures, m.node.isolation.Failures())),
		}
		if m.machine.Proxy != nil {
			f.Routes = m.machine.Proxy.Stats()
		}
		if m.machine.DiskUsage != nil {
			f.Disk = m.machine.DiskUsage()
			f.DiskPressure = slices.ContainsFunc(failures, func(c trouble.Failure) bool { return c.Name == diskspace.Check })
		}
		if m.machine.LostLogLines != nil {
			f.LostLogLines = m.machine.LostLogLines()
		}
		return f
	}
	if m.manager != nil {
		e.Manager = m.manager.Metrics()
	}
	return e
}

// linkSlack returns the time that the raft multiplier adds to the timeouts of connections and calls. These do not grow
// in proportion: a node that waits for a dead manager must still reach the new leader before its lease expires.
func (c *Config) linkSlack() time.Duration {
	const step, limit = 200 * time.Millisecond, 1500 * time.Millisecond
	return min(step*time.Duration(max(c.Raft.Multiplier, 1)-1), limit)
}
