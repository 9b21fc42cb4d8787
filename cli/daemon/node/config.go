package node

import (
	"context"
	"log/slog"
	"net"
	"net/netip"

	"github.com/muster/muster/cli/daemon/address"
	"github.com/muster/muster/cli/daemon/keystore"
	"github.com/muster/muster/cli/daemon/metrics"
	"github.com/muster/muster/cli/daemon/program"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/dns"
	"github.com/muster/muster/ingress/gossip"
	"github.com/muster/muster/ingress/traffic"
	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/manager/api/service"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/worker"
	"github.com/muster/muster/worker/describe"
	"github.com/muster/muster/worker/diskusage"
	"github.com/muster/muster/worker/examine"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/stats"
	"github.com/muster/muster/worker/trouble"
	"github.com/muster/muster/worker/volumes"
)

// Config is what a node stands on. Fields are required unless they say
// otherwise.
type Config struct {
	// Name, Version and Labels are what the node says of itself.
	Name, Version string
	Labels        map[string]string
	// Installed is the program that an upgrade restarts the daemon into.
	Installed program.Installed
	// Generic are the generic resources that the node offers to tasks; may be nil.
	Generic []*clusterpb.GenericResource
	// StateDir keeps what must survive a reboot.
	StateDir string
	// AuditSize bounds the audit log in StateDir, in bytes; auditlog.DefaultSize when 0.
	AuditSize int64
	// PluginDir holds the sockets of secret drivers; used by managers.
	PluginDir string
	// Memory is where raft keeps its log instead of StateDir; nil except in
	// tests.
	Memory *raftstore.Memory
	// Raft tunes the replicated store: its snapshots and time-outs. What it says
	// of identity, place and transport is overwritten. May be left zero.
	Raft raftstore.Config

	// Network is how the node reaches others and is reached.
	Network Network
	// HTTPPorts are the TCP ports on which the daemon serves HTTP. No service may
	// publish them.
	HTTPPorts []uint32
	// GossipPort is the membership port, tcp and udp.
	GossipPort uint16
	// Gossip joins the membership gossip.
	Gossip func(gossip.Config) (Gossip, error)
	// Machine takes the machine into service, once for each membership. Its
	// plane must call applied with the index of each [ingress.Want] that the
	// kernel holds, its names named with that of each update that they answer by.
	Machine func(applied, named func(index uint64)) (*Machine, error)
	// Content answers other nodes that ask for content.
	Content nodepb.PeerServiceServer
	// Images finds out what image references stand for.
	Images service.Images
	// KeepStats has tasks measured every few seconds, not only when somebody asks.
	KeepStats bool
	// Metrics serves the figures of the node while it is a member; may be nil.
	Metrics *metrics.Server

	Log *slog.Logger

	keys *keystore.Store // set by New
}

// Network is how a node reaches others and is reached: TCP.
type Network interface {
	// Host tells which addresses and networks this node has.
	Host() (address.Host, error)
	// Listen opens a port, HOST:PORT; without a host on all addresses.
	Listen(addr string) (net.Listener, error)
	// Dial connects to a port of this node or of another, HOST:PORT.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Gossip is a node's part in the membership gossip; [gossip.Gossip] is one.
type Gossip interface {
	// Run takes part until ctx is done.
	Run(ctx context.Context) error
	// SetKeys replaces the keys that traffic is encrypted with.
	SetKeys(keys [][]byte) error
	// View is what is believed of each node, by node id.
	View() map[string]gossip.Member
	// Changed tells its one reader that the view changed.
	Changed() <-chan struct{}
}

// Plane is a node's data plane; [ingress.Plane] is one.
type Plane interface {
	worker.Plane
	// Run makes the kernel hold what was last set until ctx is done.
	Run(ctx context.Context) error
	// Diff lists what the kernel holds and should not, and the reverse.
	Diff(ctx context.Context) ([]string, error)
	// Probe asks along the ways that requests take and lists what is wrong.
	Probe(ctx context.Context) []ingress.Finding
	// Index is that of the last [ingress.Want] which the kernel held all of, 0
	// before.
	Index() uint64
	// Repairs is how many things had drifted and were put right.
	Repairs() uint64
	// Remove takes everything of ours out of the kernel. Run has ended then.
	Remove(ctx context.Context) error
}

// Names is the resolver of a node's tasks.
type Names interface {
	worker.Names
	// Probe asks for names in tasks and lists what is wrong.
	Probe(ctx context.Context) []string
	// LookUp returns the addresses that a task finds by a name, none where nobody
	// knows it. The error is that nobody could tell.
	LookUp(ctx context.Context, taskID, name string) ([]netip.Addr, error)
}

var (
	_ Plane         = (*ingress.Plane)(nil)
	_ examine.Trace = ingress.Trace{}
	_ Gossip        = (*gossip.Gossip)(nil)
)

// Machine is what a member runs on: the kernel and the containers of a node.
type Machine struct {
	// Plane is the data plane, Executor runs tasks that are attached to it.
	Plane    Plane
	Executor executor.Executor
	// Inside lets users into those tasks.
	Inside executor.Inside
	// Trace finds out what becomes of connections of its tasks.
	Trace examine.Trace
	// Traffic tells how much addresses of its tasks are called, as [traffic.Meter.Measure] does.
	Traffic func(ctx context.Context, addrs []netip.Addr) (map[netip.Addr]traffic.Traffic, error)
	// Conflicts checks ports against the node's listening sockets, as [ingress.Conflicts] does; may be nil.
	Conflicts func(ports []ingress.Port) ([]string, error)
	// Names is what tasks look up names by; nil when they cannot.
	Names Names
	// Images is the image store; nil when the node offers none to others.
	Images worker.Images
	// Meter tells what its tasks use.
	Meter stats.Meter
	// MeshSyncs and DNSStats are figures of Plane and Names; needed only with Config.Metrics.
	MeshSyncs func() histogram.Counts
	DNSStats  func() dns.Stats
	// Volumes are what outlives tasks.
	Volumes *volumes.Store
	// Disk tells what takes space.
	Disk diskusage.Server
	// Logs are the logs of the node's tasks; nil when it keeps none.
	Logs worker.Logs
	// Troubles finds out what keeps the machine from its work.
	Troubles *trouble.Watch
	// Describe tells what the machine is, beside what is given.
	Describe func(ctx context.Context, given describe.Given) (*clusterpb.NodeDescription, error)
	// Run runs what belongs to the machine only while the node is a member,
	// until ctx is done.
	Run func(ctx context.Context) error
	// Release frees what only containers need, once none is left because the
	// node has left its cluster.
	Release func(ctx context.Context) error
}
