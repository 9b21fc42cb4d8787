// Package standalone runs the containers and bridge networks that belong to a node instead of a cluster. They are not
// in raft, and need neither a cluster nor a quorum. See DESIGN.md.
package standalone

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/client"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/ingress/dns/dnsfeed"
	"github.com/muster/muster/internal/api/nodeevents"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/standalone/internal/bridge"
	"github.com/muster/muster/standalone/internal/containerio"
	"github.com/muster/muster/standalone/internal/engine"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/logship"
	"github.com/muster/muster/worker/volumes"
)

// Config configures a Host. A field is required unless its comment says otherwise.
type Config struct {
	NodeName string
	// StateDir, RunDir and CgroupParent are those of Executor.
	StateDir, RunDir, CgroupParent string
	// NetnsDir holds the containers' network namespaces, and must not survive a reboot.
	NetnsDir string
	// AddressPools provide the IPv4 subnets of bridge networks; see [CheckAddressPools]. The default is Docker's.
	AddressPools []string
	// MTU applies to the bridge networks that specify none. The default is 1500.
	MTU int

	// Executor and Logs must be configured for standalone containers. The caller runs Logs.
	Executor *containerd.Executor
	Logs     *logship.Shipper

	// Containerd, Images, Volumes and Resolver are shared with the node's tasks.
	Containerd *client.Client
	Images     *images.Store
	Volumes    *volumes.Store
	Resolver   *dnsfeed.Feed

	// BuildCache is included in the disk usage. It may be nil.
	BuildCache standalonepb.BuildServiceServer
	// Events receives the events of containers and networks. It may be nil.
	Events *nodeevents.Log
	// ImageWarnings returns the warnings about the use of a local image. It may be nil.
	ImageWarnings func(name string) []string
	// BridgeWarnings describes the node's findings that break bridge networks. It may be nil.
	BridgeWarnings func(context.Context) []string
	// Demand keeps the logger and the DNS resolver running until release is called.
	Demand func(ctx context.Context) (release func(), err error)
	// CallManagers calls do with a connection to the cluster's managers. It fails outside a cluster.
	CallManagers func(ctx context.Context, do func(context.Context, dispatchpb.EndpointServiceClient) error) error
	Log          *slog.Logger
}

// Host manages the standalone containers and bridge networks of one node. It is safe for concurrent use.
type Host struct {
	cfg        Config
	engine     *engine.Engine
	bridges    *bridge.Manager
	containers containerio.Containers
	cluster    cluster
	// bridgeRequested is when a command last needed a bridge network.
	bridgeRequested atomic.Pointer[time.Time]
}

// New loads the stored containers and networks, and registers the containers as users of cfg.Volumes. Call it before
// a managed containerd starts; see [containerd.NewStandalone]. ctx must last as long as the Host.
func New(ctx context.Context, cfg Config) (*Host, error) {
	h := &Host{cfg: cfg}
	var err error
	if h.bridges, err = h.newBridges(); err != nil {
		return nil, err
	}
	processes := containerd.NewStandalone(ctx, cfg.Executor, cfg.Images)
	h.engine, err = engine.New(engine.Config{
		Dir:      filepath.Join(cfg.StateDir, "containers"),
		Runtime:  processes,
		Networks: h.bridges,
		Volumes:  volumes.Local{Store: cfg.Volumes},
		Users:    cfg.Volumes.Users,
		Events:   cfg.Events,
		Demand:   cfg.Demand,
		Log:      cfg.Log.With("part", "containers"),

		ImageWarnings:  cfg.ImageWarnings,
		BridgeWarnings: h.bridgeWarnings,
		DeniesEgress:   h.DeniesEgress,
	})
	if err != nil {
		return nil, err
	}
	h.containers = containerio.Containers{
		Engine: h.engine, Executor: processes, Runtime: containerd.Inside(cfg.Executor), Tasks: cfg.Containerd.TaskService(),
		RunDir: cfg.RunDir, Demand: cfg.Demand,
	}
	cfg.Volumes.Users.Evict = func(id string) { engine.Evict(ctx, h.engine, id) }
	cfg.Volumes.Containers = h.volumeUsers
	return h, nil
}

// volumeUsers returns the names of the containers that mount a volume.
func (h *Host) volumeUsers(volume string) (names []string) {
	for _, c := range h.engine.VolumeUsers(volume) {
		names = append(names, c.GetName())
	}
	return names
}

// Run resumes and monitors the containers and networks until ctx is done. They keep working afterward. containerd must
// keep running until Run returns.
func (h *Host) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return h.bridges.Run(ctx) })
	g.Go(func() error { return h.engine.Run(ctx) })
	return g.Wait()
}

// Shutdown stops all containers because the machine is shutting down. Their restart policies apply after the next boot.
func (h *Host) Shutdown(ctx context.Context) { h.engine.Shutdown(ctx) }

// List returns all containers, newest first. The caller must not modify them.
func (h *Host) List() []*standalonepb.Container { return h.engine.List() }
