package node

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/daemon/internal/repositoryservice"
	"github.com/muster/muster/daemon/keystore"
	"github.com/muster/muster/daemon/metrics"
	"github.com/muster/muster/daemon/program"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/dns"
	"github.com/muster/muster/ingress/gossip"
	"github.com/muster/muster/ingress/traffic"
	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/manager/api/service"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	trafficpb "github.com/muster/muster/proto/traffic/v1"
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

// Config holds a node's settings and dependencies. Fields are required unless documented otherwise.
type Config struct {
	// Name, Version and Labels are reported in the node's description.
	Name, Version string
	Labels        map[string]string
	// Installed is the binary that the daemon restarts into on upgrade.
	Installed program.Installed
	// Generic are the generic resources that the node offers to tasks; may be nil.
	Generic []*clusterpb.GenericResource
	// StateDir holds the state that must survive a reboot.
	StateDir string
	// AuditSize limits the audit log in StateDir, in bytes. Zero means auditlog.DefaultSize.
	AuditSize int64
	// PluginDir holds the sockets of secret drivers; used by managers.
	PluginDir string
	// Memory is where raft keeps its log instead of StateDir; nil except in
	// tests.
	Memory *raftstore.Memory
	// Raft tunes the snapshots and timeouts of the replicated store. Its identity, location and
	// transport fields are overwritten. May be left zero.
	Raft raftstore.Config

	// Network provides the node's inbound and outbound connections.
	Network Network
	// HTTPPorts are the TCP ports on which the daemon serves HTTP. No service may
	// publish them.
	HTTPPorts []uint32
	// KubeAddr is the listen address of the Kubernetes API, IP:PORT, or empty.
	KubeAddr string
	// DashboardAddr is the listen address of the dashboard, IP:PORT, or empty.
	DashboardAddr string
	// GossipPort is the membership port, tcp and udp.
	GossipPort uint16
	// Gossip joins the membership gossip.
	Gossip func(gossip.Config) (Gossip, error)
	// Machine creates the host components, once per membership. It receives two callbacks, "applied" and "named". The
	// data plane must call "applied" with the index of each [ingress.Want] that it has programmed in the kernel. The
	// DNS resolver must call "named" with the index of each update that it serves.
	Machine func(applied, named func(index uint64)) (*Machine, error)
	// Repositories reads the backups of volumes for the preview of a restore; may be nil.
	Repositories restic.Engine
	// Troubles has the checks that need no cluster. The node runs it, and attaches the checks of each membership. It
	// may be nil.
	Troubles *trouble.Watch
	// Content serves content to other nodes.
	Content nodepb.PeerServiceServer
	// Services registers the services that need no cluster, on the socket and on the control port; may be nil.
	Services func(grpc.ServiceRegistrar)
	// Standalone gives access to the node's standalone containers; may be nil.
	Standalone *Standalone
	// ImageService serves this node's images to users on the control port; may be nil.
	ImageService controlpb.ImageServiceServer
	// Local serves the reads of LocalService on the control port; may be nil.
	Local nodepb.LocalServiceServer
	// Images resolves image references.
	Images service.Images
	// KeepStats samples task statistics every few seconds instead of only on demand, and records a week of samples.
	KeepStats bool
	// Metrics serves the node's metrics while it is a member; may be nil.
	Metrics *metrics.Server

	Log *slog.Logger

	keys *keystore.Store // set by New
}

// Network provides a node's inbound and outbound TCP connections.
type Network interface {
	// Host returns this node's addresses and networks.
	Host() (address.Host, error)
	// Listen listens on HOST:PORT. An empty host means all addresses.
	Listen(addr string) (net.Listener, error)
	// Dial connects to HOST:PORT on this or another node.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Gossip is a node's participant in the membership gossip. [gossip.Gossip] implements it.
type Gossip interface {
	// Run gossips until ctx is done.
	Run(ctx context.Context) error
	// SetKeys replaces the keys that traffic is encrypted with.
	SetKeys(keys [][]byte) error
	// View returns the observed state of each node, by node ID.
	View() map[string]gossip.Member
	// Changed signals its single reader when the view changes.
	Changed() <-chan struct{}
}

// Plane is a node's data plane. [ingress.Plane] implements it.
type Plane interface {
	worker.Plane
	// Run reconciles the kernel with the latest desired state until ctx is done.
	Run(ctx context.Context) error
	// Diff lists the differences between the kernel and the desired state.
	Diff(ctx context.Context) ([]string, error)
	// Probe tests the routes that requests take and lists the problems found.
	Probe(ctx context.Context) []ingress.Finding
	// Index returns the index of the last [ingress.Want] that was fully programmed in the kernel, or
	// 0 if there is none yet.
	Index() uint64
	// Repairs returns the number of drifted objects that were repaired.
	Repairs() uint64
	// Remove removes all of muster's state from the kernel. Run must have returned.
	Remove(ctx context.Context) error
}

// Proxy is the HTTP proxy that serves routes on a node.
type Proxy interface {
	worker.Proxy
	Stats() []metrics.Route
}

// Names is the DNS resolver for a node's tasks.
type Names interface {
	worker.Names
	// Probe sends DNS queries from inside tasks and lists the problems found.
	Probe(ctx context.Context) []string
	// LookUp returns the addresses that a name resolves to for a task, or none if the name does not
	// exist. An error means that the lookup itself failed.
	LookUp(ctx context.Context, taskID, name string) ([]netip.Addr, error)
}

var (
	_ Plane         = (*ingress.Plane)(nil)
	_ examine.Trace = ingress.Trace{}
	_ Gossip        = (*gossip.Gossip)(nil)
)

// Machine holds the host components that a member runs on: the node's kernel and containers.
type Machine struct {
	// Plane is the data plane. Executor runs the tasks that are attached to it.
	Plane    Plane
	Executor executor.Executor
	// Inside gives users access to the containers of those tasks.
	Inside executor.Inside
	// Trace traces the connections of the node's tasks.
	Trace examine.Trace
	// Tunnels tests the tunnels to other nodes, as [ingress.Trace.Tunnels] does; may be nil.
	Tunnels func(ctx context.Context, nodeIDs []string) ([]ingress.Finding, error)
	// Traffic measures the traffic to task addresses, as [traffic.Meter.Measure] does.
	Traffic func(ctx context.Context, addrs []netip.Addr) (map[netip.Addr]traffic.Traffic, error)
	// UsedPorts returns the ports of task addresses that clients use, as [traffic.Meter.UsedPorts] does; may be nil.
	UsedPorts func(ctx context.Context, addrs []netip.Addr) ([]netip.AddrPort, error)
	// Fence enforces the leases of volumes; may be nil.
	Fence worker.Fence
	// Paths monitors the tunnels; may be nil.
	Paths worker.Paths
	// Conflicts checks ports against the node's listening sockets, as [ingress.Conflicts] does; may be nil.
	Conflicts func(ports []ingress.Port) ([]string, error)
	// Names is the tasks' DNS resolver; nil if they have none.
	Names Names
	// ListenForPods opens the socket of the Service "kubernetes" in a network namespace; may be nil. It needs Names.
	ListenForPods func(netns string) (net.Listener, error)
	// Proxy is the HTTP proxy; nil if the node serves no routes.
	Proxy Proxy
	// RouteTraffic returns the requests that Proxy has served in a recent window; may be nil.
	RouteTraffic func(ctx context.Context, window time.Duration) ([]*routestatspb.RouteTraffic, error)
	// RouteTotals returns the requests that Proxy has served since it started; may be nil.
	RouteTotals func(ctx context.Context) ([]routestats.Total, error)
	// AccessLog is the path of Proxy's access log; empty if it writes none.
	AccessLog string
	// TrustProxies passes the cluster's trusted proxies to Proxy; may be nil.
	TrustProxies func(prefixes []string)
	// LocateProxy passes the node's ID and zone to Proxy; may be nil.
	LocateProxy func(nodeID, zone string)
	// IndexProxy passes the node's index to Proxy; may be nil.
	IndexProxy func(index uint32)
	// Responses returns Proxy's samples of a service's responses; may be nil.
	Responses func(ctx context.Context, serviceID string) ([]*trafficpb.Sample, error)
	// Images is the image store; nil if the node offers no images to other nodes.
	Images worker.Images
	// Meter measures the resource usage of tasks.
	Meter stats.Meter
	// MeshSyncs and DNSStats return the metrics of Plane and Names. They are needed only with
	// Config.Metrics.
	MeshSyncs func() histogram.Counts
	DNSStats  func() dns.Stats
	// LostLogLines returns the number of log lines that the node could not store; may be nil.
	LostLogLines func() uint64
	// DiskUsage returns the usage of the state directory's file system; may be nil.
	DiskUsage func() diskspace.Usage
	// Disks returns the usage of the node's file systems, by the state directory or another directory on each; may be nil.
	Disks func() map[string]diskspace.Usage
	// Volumes stores the node's volumes, which outlive tasks.
	Volumes *volumes.Store
	// Repositories stores the backups of Volumes and ImageArchives; nil if the node takes none.
	Repositories  restic.Engine
	ImageArchives repositoryservice.Images
	// Disk reports disk usage.
	Disk diskusage.Server
	// Logs are the logs of the node's tasks; nil when it keeps none.
	Logs worker.Logs
	// Troubles has the checks of these components.
	Troubles *trouble.Watch
	// Describe returns the node description: the given values plus details of the host.
	Describe func(ctx context.Context, given describe.Given) (*clusterpb.NodeDescription, error)
	// Run runs the host components that are active only while the node is a member, until ctx is
	// done.
	Run func(ctx context.Context) error
	// Release frees the resources that only containers need, after the node has left its cluster and no task containers
	// remain.
	Release func(ctx context.Context) error
}
