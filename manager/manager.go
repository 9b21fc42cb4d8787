package manager

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/dispatcher"
	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/volume/lease/grant"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/api"
	"github.com/muster/muster/manager/api/backup"
	"github.com/muster/muster/manager/api/events"
	"github.com/muster/muster/manager/api/network"
	"github.com/muster/muster/manager/api/node"
	"github.com/muster/muster/manager/api/service"
	stackapi "github.com/muster/muster/manager/api/stack"
	"github.com/muster/muster/manager/api/system"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/autoscale"
	"github.com/muster/muster/manager/backups"
	"github.com/muster/muster/manager/ca"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/forward"
	"github.com/muster/muster/manager/internal/findings"
	"github.com/muster/muster/manager/internal/history"
	"github.com/muster/muster/manager/internal/imagewatch"
	"github.com/muster/muster/manager/internal/kubeapi"
	"github.com/muster/muster/manager/internal/notify"
	"github.com/muster/muster/manager/internal/quarantine"
	"github.com/muster/muster/manager/internal/routeapi"
	"github.com/muster/muster/manager/internal/routetraffic"
	"github.com/muster/muster/manager/internal/silences"
	"github.com/muster/muster/manager/internal/timeline"
	"github.com/muster/muster/manager/internal/tokens"
	volumebackup "github.com/muster/muster/manager/internal/volume/backup"
	"github.com/muster/muster/manager/internal/volume/failover"
	"github.com/muster/muster/manager/internal/volume/restore"
	"github.com/muster/muster/manager/internal/volume/standby"
	"github.com/muster/muster/manager/internal/volume/testrun"
	"github.com/muster/muster/manager/logbroker"
	"github.com/muster/muster/manager/login"
	"github.com/muster/muster/manager/membership"
	"github.com/muster/muster/manager/metrics"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/manager/orchestrator/update"
	"github.com/muster/muster/manager/scheduler"
	"github.com/muster/muster/manager/secretdriver"
	"github.com/muster/muster/manager/upgrade"
	"github.com/muster/muster/manager/why/judge"
	backuppb "github.com/muster/muster/proto/backup/v1"
	capb "github.com/muster/muster/proto/ca/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	memberpb "github.com/muster/muster/proto/member/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
	systempb "github.com/muster/muster/proto/system/v1"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Config configures a manager.
type Config struct {
	// Store is this manager's replica of the cluster state. [Manager.Run] runs the store.
	Store *raftstore.Store
	// Dial opens a connection to the control port of another manager. It must not wait for the
	// connection to be established.
	Dial func(addr string) (*grpc.ClientConn, error)
	// Node opens a connection to the control port of the node with that ID, regardless of its role.
	// It must not wait for the connection to be established.
	Node func(id, addr string) (*grpc.ClientConn, error)
	// Connect opens a raw connection to HOST:PORT. The leader uses it to check that a new manager is
	// reachable, and to contact Prometheus, S3 servers, ACME directories, DNS servers, identity providers and
	// receivers.
	Connect func(ctx context.Context, addr string) (net.Conn, error)
	// LinkSlack extends the time in which a quorum must confirm the leader for a call, for slow links.
	LinkSlack time.Duration
	// Images resolves image references.
	Images service.Images
	// ExternalCA is the client for external certificate authorities.
	ExternalCA ca.Client
	// Hostname and Version identify this manager in its backups.
	Hostname, Version string
	// PluginDir holds the sockets of secret drivers.
	PluginDir string
	// Diagnoser queries nodes for the list of findings. If it is nil, the list has only the findings in the state.
	Diagnoser findings.Nodes
	// NodeFindings returns the findings of the manager's own node. It may be nil.
	NodeFindings func() []*clusterpb.Finding
	// Gossip returns each node's membership gossip status, by node ID.
	Gossip func() map[string]string
	Log    *slog.Logger
}

// Manager is the control plane of one node.
type Manager struct {
	cfg           Config
	dispatcher    *dispatcher.Server
	broker        *logbroker.Broker
	autoscaler    *autoscale.Autoscaler
	backups       *backups.Scheduler
	volumeBackups *volumebackup.Scheduler
	findings      *findings.Server
	proxies       *routetraffic.Nodes
	notifier      *notify.Notifier
	recorder      *timeline.Recorder
	restores      *restore.Restorer
	backupTests   *testrun.Tester
	imageWatcher  *imagewatch.Watcher
	grants        *grant.Ledger
	quarantine    *quarantine.Tracker
	roles         *membership.Reconciler
	inside        *forward.Inside // the leader-only services
	director      director
	// running holds the controllers of this manager's last term as the leader.
	running atomic.Pointer[[]*control.Controller]
}

// New returns a manager that does nothing until it is run.
func New(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, director: director{election: cfg.Store, slack: cfg.LinkSlack, leader: leaderConn{dial: cfg.Dial, opened: wait.NewSignal()}}}
	m.dispatcher = dispatcher.New(dispatcher.Config{
		Store:  cfg.Store,
		Leader: m.director.remoteLeaderAddr,
		Self:   cfg.Store.ID(),
		Log:    cfg.Log.With("part", "dispatcher"),

		LastLeader: func() time.Time { return raftstore.StatsOf(cfg.Store).LastLeader },
		LastQuorum: func() time.Time { return raftstore.StatsOf(cfg.Store).LastQuorum },
	})
	m.broker = logbroker.New(logbroker.Config{Store: cfg.Store, Nodes: m.dispatcher, Log: cfg.Log.With("part", "logs")})
	m.autoscaler = autoscale.New(autoscale.Config{Store: cfg.Store, Node: cfg.Node, Connect: cfg.Connect, Log: cfg.Log.With("part", "autoscale")})
	m.backups = backups.New(backups.Config{
		Store: cfg.Store, Connect: cfg.Connect, Hostname: cfg.Hostname, Version: cfg.Version, Log: cfg.Log.With("part", "backups"),
		Prepare: func(ctx context.Context) error { return m.volumeBackups.Prepare(ctx) },
	})
	m.volumeBackups = volumebackup.New(volumebackup.Config{
		Store: cfg.Store, Cluster: m.backups, Self: cfg.Store.ID(), Node: cfg.Node, Log: cfg.Log.With("part", "backups"),
	})
	m.findings = findings.New(cfg.Store.State, cfg.Diagnoser)
	m.grants = grant.NewLedger()
	m.quarantine = quarantine.New(cfg.Store, quarantine.DirOf(cfg.Store), cfg.Log.With("part", "quarantine"))
	m.proxies = routetraffic.NewNodes(cfg.Node)
	m.findings.Proxies = m.proxies
	m.findings.Own = cfg.NodeFindings
	m.notifier = notify.New(notify.Config{Store: cfg.Store, Connect: cfg.Connect, Node: cfg.Node, Log: cfg.Log.With("part", "notify")})
	m.recorder = timeline.NewRecorder(cfg.Store, quarantine.DirOf(cfg.Store), cfg.Log.With("part", "timeline"))
	m.restores = restore.New(restore.Config{Store: cfg.Store, Grantors: m.grantors(), Node: cfg.Node, Log: cfg.Log.With("part", "restores")})
	m.backupTests = testrun.New(testrun.Config{
		Store: cfg.Store, NewestCapture: m.restores.NewestCapture, Node: cfg.Node, Log: cfg.Log.With("part", "backup tests"),
	})
	m.imageWatcher = imagewatch.New(imagewatch.Config{
		Store: cfg.Store, Images: cfg.Images, Volumes: &volumeapi.Server{Store: cfg.Store, Node: cfg.Node}, Log: cfg.Log.With("part", "image updates"),
	})
	m.roles = &membership.Reconciler{Store: cfg.Store, Lock: membership.NewLock(), Log: cfg.Log.With("part", "roles")}
	var err error
	if m.inside, err = forward.NewInside(m.register, m.Standing, authz.Guard{Store: func() *raftstore.Store { return cfg.Store }}); err != nil {
		return nil, err
	}
	m.director.inside = m.inside.Conn
	return m, nil
}

// Register registers the services that this manager handles itself, whether or not it is the
// leader. The server must pass all other calls to Handler.
func (m *Manager) Register(s grpc.ServiceRegistrar) {
	dispatchpb.RegisterDispatcherServiceServer(s, m.dispatcher)
}

// register registers the leader-only services.
func (m *Manager) register(s grpc.ServiceRegistrar) {
	store := m.imageWatcher.WithSnapshots(m.quarantine.Store())
	users := api.New(api.Config{
		ExternalCA: m.cfg.ExternalCA, ImageUpdater: m.imageWatcher, Grantors: m.grantors(),
		BeforeRemoveStack: m.volumeBackups.KeepDefinition, BeforeRemoveService: m.volumeBackups.KeepFirstDefinition,
		Store: store, Members: m.cfg.Store, Images: m.cfg.Images, Gossip: m.cfg.Gossip,
		Preview: preview, Explain: scheduler.Explain, Moves: scheduler.Moves, Tally: tally, OutOfDate: outOfDate, Findings: serviceWarnings,
		LowWaterMark: m.dispatcher.LowWaterMark, Node: m.cfg.Node, Objections: scheduler.Objections, Autoscaling: m.autoscaler.Status,
	})
	users.Register(s)
	controlpb.RegisterReceiverServiceServer(s, m.notifier)
	whypb.RegisterSilenceServiceServer(s, silences.Server{Store: m.cfg.Store})
	controlpb.RegisterRestoreServiceServer(s, restore.Server{Restorer: m.restores, Stacks: stackapi.Server{
		Store: store, Images: m.cfg.Images, Preview: preview, Findings: serviceWarnings, Listeners: service.ListenerCheck{Node: m.cfg.Node},
	}})
	controlpb.RegisterRouteServiceServer(s, &routeapi.Server{Store: m.cfg.Store, LowWaterMark: m.dispatcher.LowWaterMark})
	routestatspb.RegisterRouteStatsServiceServer(s, &routeapi.StatsServer{Store: m.cfg.Store, Nodes: m.proxies})
	eventspb.RegisterEventServiceServer(s, &events.Server{Store: m.cfg.Store, Journal: m.cfg.Store.Events, Milestones: m.cfg.Store.Milestones})
	systempb.RegisterSystemServiceServer(s, &system.Server{Store: m.cfg.Store, Node: m.cfg.Node, NamedImages: namedImages})
	upgradepb.RegisterFormatServiceServer(s, &upgrade.Server{Store: m.cfg.Store, Ask: upgrade.AskOver(m.cfg.Node)})
	backuppb.RegisterBackupServiceServer(s, &backup.Server{
		Store: m.cfg.Store, Taker: backup.Taker{Hostname: m.cfg.Hostname, Version: m.cfg.Version, Log: m.cfg.Log.With("part", "backups")},
		Scheduler: m.backups, Inspector: m.backups,
	})
	backuppb.RegisterVolumeBackupServiceServer(s, m.volumeBackups)
	backuppb.RegisterBackupTestServiceServer(s, m.backupTests)
	backuppb.RegisterBackupStatusServiceServer(s, m.backupStatus())
	controlpb.RegisterLogServiceServer(s, m.broker)
	logspb.RegisterLogsServiceServer(s, m.broker)
	capb.RegisterCAServiceServer(s, ca.NewService(caState{m.cfg.Store}, m.cfg.ExternalCA, m.cfg.Log.With("part", "ca")))
	dispatchpb.RegisterInventoryServiceServer(s, &dispatcher.Inventory{Store: m.cfg.Store, Driver: secretdriver.In(m.cfg.PluginDir).Get, ScratchTasks: m.backupTests.TasksOn})
	nodepb.RegisterLeaderLeaseServiceServer(s, standby.NewLeaseServer(m.cfg.Store, m.grants))
	dispatchpb.RegisterEndpointServiceServer(s, &network.Endpoints{Store: m.quarantine.Store()})
	kubepb.RegisterVolatileServiceServer(s, &kubeapi.VolatileServer{Store: m.cfg.Store})
	kubepb.RegisterTokenServiceServer(s, tokens.Server{Store: m.cfg.Store})
	kubepb.RegisterKubeServiceServer(s, &kubeapi.Server{
		Store: store, Images: m.cfg.Images, Findings: findingWarnings, Fit: placementWarnings, Node: m.cfg.Node,
	})
	memberpb.RegisterMemberServiceServer(s, &membership.Server{Store: m.cfg.Store, Dial: m.cfg.Connect, Node: m.cfg.Node, Nodes: users, Lock: m.roles.Lock})
	oidcpb.RegisterLoginServiceServer(s, login.NewServer(m.cfg.Store, m.cfg.Connect, m.cfg.Log.With("part", "login")))
	quorumpb.RegisterLeaderServiceServer(s, &node.LeaderServer{Store: m.cfg.Store})
}

// FollowDocuments serves the FollowDocuments RPC from a manager's own store, until ctx is done.
func FollowDocuments(ctx context.Context, store *raftstore.Store, send func(*kubepb.FollowDocumentsResponse) error) error {
	return kubeapi.Follow(ctx, store, send)
}

// AuthenticatePod verifies a service account token against a manager's own store. The function recheck returns an error
// once the token's pod or account is gone.
func AuthenticatePod(ctx context.Context, store *raftstore.Store, token string) (p call.Principal, recheck func() error, err error) {
	return tokens.Authenticate(ctx, store, token)
}

// preview wraps the orchestrators' preview for the API, which does not import them.
func preview(st *state.State, svc, next *clusterpb.Service) []*controlpb.PlannedSlot {
	return update.Preview(svc, next, slices.Collect(st.TasksOf(next.GetId())), st)
}

// serviceWarnings describes the problems of the cluster that will keep services from starting or being reached.
func serviceWarnings(st *state.State, services ...*clusterpb.Service) []string {
	return append(placementWarnings(st, services...), findingWarnings(st, services...)...)
}

func placementWarnings(st *state.State, services ...*clusterpb.Service) []string {
	return append(scheduler.FitWarnings(st, services...), scheduler.DataWarnings(st, services...)...)
}

func findingWarnings(st *state.State, services ...*clusterpb.Service) []string {
	return append(judge.Warnings(st, services...), standby.ServiceWarnings(failover.At(st, time.Now()), services...)...)
}

func namedImages(st *state.State) map[string]bool { return plan.NamedImages(st) }

func outOfDate(st *state.State, svc *clusterpb.Service) func(*clusterpb.Task) bool {
	return slot.NewDates(svc, st.Node).OutOfDate
}

func tally(st *state.State, svc *clusterpb.Service) (desired, completed uint32) {
	return slot.Tally(svc, st.TasksOf(svc.GetId()), st)
}

// Handler forwards calls to the leader, which may be this manager.
func (m *Manager) Handler() grpc.StreamHandler {
	return forward.Handler(m.director.direct, m.director.successor)
}

// Reads returns a [forward.Inside.Direct] connection for one request of a caller, once a quorum has confirmed that
// this manager is the leader. Otherwise it returns nil. The calls observe every write that was acknowledged before
// Reads was called.
//
// Deprecated: send calls through [Manager.Handler].
func (m *Manager) Reads(ctx context.Context, caller call.Principal) grpc.ClientConnInterface {
	if !m.cfg.Store.IsLeader() {
		return nil
	}
	if conn, _ := m.director.await(ctx, nil); conn != m.director.inside {
		return nil
	}
	return m.inside.Direct(ctx, caller)
}

// Metrics returns a new exporter of this manager's metrics.
func (m *Manager) Metrics() *metrics.Exporter {
	return metrics.New(metrics.Config{Store: m.cfg.Store, Dispatcher: m.dispatcher.Load, Tally: tally, Findings: m.findings.Quick, Controllers: func() []*control.Controller {
		if running := m.running.Load(); running != nil {
			return *running
		}
		return nil
	}})
}

func (m *Manager) grantors() standby.Grantors {
	return standby.Grantors{Leader: m.grants, Node: m.cfg.Node}
}

// Findings returns the server of the cluster's findings, which needs no leader.
func (m *Manager) Findings() whypb.FindingServiceServer { return m.findings }

// Health returns the server of the cluster's health, which needs no leader.
func (m *Manager) Health() quorumpb.HealthServiceServer { return m.findings }

// History returns the server of the nodes' samples, which needs no leader.
func (m *Manager) History() samplespb.HistoryServiceServer {
	return &history.Server{State: m.cfg.Store.State, Events: m.cfg.Store.Events, Milestones: m.cfg.Store.Milestones, Dial: m.cfg.Node}
}

// Suspect passes on a hint from gossip that a node is not responding.
func (m *Manager) Suspect(nodeID string) { m.dispatcher.Suspect(nodeID) }

// Run runs the manager until ctx is done. It then transfers leadership and closes the store.
func (m *Manager) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.cfg.Store.Run(ctx) })
	g.Go(func() error { return m.inside.Run(ctx) })
	g.Go(func() error { return m.findings.Run(ctx) })
	g.Go(func() error { return m.proxies.Run(ctx) })
	g.Go(func() error { return m.quarantine.Run(ctx) })
	g.Go(func() error { return m.recorder.Run(ctx) })
	g.Go(func() error { return m.director.run(ctx) })
	g.Go(func() error { //nolint:contextcheck // each term has its own context
		for term := range m.cfg.Store.Leadership() {
			if err := m.runAsLeader(term); err != nil {
				return err
			}
		}
		return nil
	})
	err := g.Wait()
	return errors.Join(err, m.director.leader.close())
}
