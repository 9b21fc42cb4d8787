package worker

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/volume/lease/grant"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/state"
	"github.com/muster/muster/worker/volumes"
)

// Plane is the node's data plane; ingress.Plane implements it. The implementation must call [Worker.Applied] with the
// index of each desired state (ingress.Want) that it has programmed in the kernel.
type Plane interface {
	Set(w *ingress.Want)
	Connections(ctx context.Context, addrs []netip.Addr) (int, error)
	Silent(ctx context.Context, taskID string, ports []uint16) ([]uint16, error)
}

// Images is the node's image store.
type Images interface {
	// Held returns the images stored on the node.
	Held(ctx context.Context) ([]*clusterpb.NodeImage, error)
	// Changed notifies its single reader that the result of Held may have changed.
	Changed() <-chan struct{}
	// Order sets the images that managers want stored on the node. Run carries out the orders until
	// ctx is done.
	Order(o *dispatchpb.ImageOrders)
	Run(ctx context.Context) error
}

// Logs are the logs of the node's tasks; tasklog.Reader implements it.
type Logs interface {
	// Read calls emit for each log message of a task that matches opts, oldest first, and returns nil after the last.
	// An error from emit stops the read. During a pattern search, messages without data indicate progress.
	Read(ctx context.Context, taskID string, opts *logspb.LogOptions, emit func(*logspb.LogMessage) error) error
}

// Config configures a Worker. Fields are required unless documented otherwise.
type Config struct {
	NodeID   string
	Executor executor.Executor
	// Freezer may be nil if no task is ever paused.
	Freezer executor.Freezer
	// State is the node's persistent state. The caller closes it after Run.
	State *state.DB
	Plane Plane
	// Paths is nil if all nodes count as reachable.
	Paths Paths
	// Names is the DNS resolver. If it is nil, tasks have no resolver.
	Names Names
	// Proxy is the HTTP proxy. If it is nil, the node serves no routes.
	Proxy Proxy
	// TrustProxies receives the cluster's trusted proxies before each call of Proxy.Set. It may be nil.
	TrustProxies func(prefixes []string)
	// LocateProxy receives the node's ID and zone before each call of Proxy.Set. It may be nil.
	LocateProxy func(nodeID, zone string)
	// IndexProxy receives the node's index before each call of Proxy.Set. It may be nil.
	IndexProxy func(index uint32)
	// Images is the image store. If it is nil, the node offers no images to other nodes.
	Images Images
	// Provisional keeps the node's images and volumes out of the cluster until [Worker.Confirm].
	Provisional bool
	// Volumes is the volume store. If it is nil, the node reports no volumes.
	Volumes Volumes
	// LocateVolume returns the directory of a named volume and the spec that it was created with. If LocateVolume is
	// nil, the worker uses only the mount specs to detect that two tasks write to the same volume.
	LocateVolume func(want *clusterpb.VolumeSpec) (dir string, actual *clusterpb.VolumeSpec)
	// VolumeUsers coordinates tasks with the node's standalone containers. It is nil if the node has no volume store.
	VolumeUsers *volumes.Users
	// Fence enforces the leases of volumes. It needs VolumeUsers, and DialNode, which connects to another node's control
	// port. If Fence is nil, the node takes no part in automatic failovers.
	Fence    Fence
	DialNode func(nodeID, addr string) (*grpc.ClientConn, error)
	// Grants is the ledger of the volume store. If it is nil, the node waives no lease when it stops.
	Grants *grant.Ledger
	// Logs reads the logs of the node's tasks. It is nil if the node stores no logs.
	Logs Logs

	// Managers are control addresses (HOST:PORT) to try in addition to those received from the
	// cluster. Local is the address of this node's own manager, or "".
	Managers []string
	Local    string
	Dial     func(ctx context.Context, addr string) (*grpc.ClientConn, error)
	// LinkSlack extends the timeout for connecting to a manager, for slow links.
	LinkSlack time.Duration
	// Recovery returns the epoch of the last recovery known to the node, and the addresses that managers have announced.
	// Announced signals each announcement of a recovery. Both may be nil.
	Recovery  func() (epoch uint64, managers []string)
	Announced <-chan struct{}
	// Own are the ports that the node itself uses for cluster traffic. The data path port is not included,
	// because managers send it.
	Own []port.Key
	// Describe returns the description that the node reports. DataAddr must be set.
	Describe func(ctx context.Context) (*clusterpb.NodeDescription, error)
	// PrivateAddr is the local IP address of the tunnel endpoint if 1:1 NAT translates it to DataAddr, or else "".
	PrivateAddr string
	// Troubles signals that the node conditions from Describe may have changed. It is nil if they
	// never change.
	Troubles <-chan struct{}
	// Renewed returns a channel that is closed when the node's credentials next change. The node description must then
	// be refreshed, because it includes the root certificates of the credentials. Renewed may be nil.
	Renewed func() <-chan struct{}
	// RelayKube connects the network namespaces at the given paths to the managers that serve the Kubernetes API. The empty
	// path is the host's namespace. RelayKube needs Names, and may be nil.
	RelayKube func(namespaces map[string]bool, managers []string)
	// Heard is called with the cluster's settings and the other nodes: at startup with the stored values, and whenever
	// managers send new values. It must not block. It may be nil.
	Heard func(settings *dispatchpb.Settings, peers []*dispatchpb.Peer)
	Log   *slog.Logger
}
