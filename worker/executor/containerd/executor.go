package containerd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/opencontainers/runtime-spec/specs-go"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/host/crun"
	"github.com/muster/muster/internal/keylock"
	"github.com/muster/muster/internal/volume/freeze"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/devices"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/userns"
	"github.com/muster/muster/worker/files"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/logship"
	"github.com/muster/muster/worker/runconfig"
	"github.com/muster/muster/worker/volumes"
)

// runtimeName is containerd's shim for runc.
const runtimeName = "io.containerd.runc.v2"

// Labels on the containers that muster creates.
const (
	taskLabel       = "io.muster.task"
	serviceLabel    = "io.muster.service"
	nodeLabel       = "io.muster.node"
	imageLabel      = "io.muster.image" // as written in the spec
	stopSignalLabel = "io.muster.stop-signal"
	standaloneLabel = "io.muster.standalone"
)

// Images provides images that are ready to run; images.Store implements it.
type Images interface {
	Ensure(ctx context.Context, name string, source images.Source, auth string,
		progress func(images.Progress)) (*images.Image, error)
	Forget(*images.Image)
}

// Config of an Executor.
type Config struct {
	// Client is connected to the node's containerd; see Connect.
	Client *client.Client
	// Namespace of containerd; "muster" when empty.
	Namespace string
	// Snapshotter creates root file systems; "overlayfs" when empty.
	Snapshotter string
	// StateDir stores data that must survive a reboot: hosts files and logs. RunDir stores data that must not survive a
	// reboot: the logger's pipes.
	StateDir string
	RunDir   string
	// CgroupParent is the cgroup that tasks are put under: a path such as "/muster", or a systemd slice
	// such as "muster.slice".
	CgroupParent string
	// MemoryReserve is the number of bytes of the host's memory that the containers below CgroupParent cannot use.
	MemoryReserve int64
	// AppArmorProfile is the default profile for containers. If it is empty, a container is unconfined unless it
	// specifies a profile.
	AppArmorProfile string
	// Crun replaces runc for the new containers that it supports. The zero value selects runc.
	Crun crun.Runtime
	// ShimSocket returns the socket path of a task's shim. It is nil if the path is unknown.
	ShimSocket func(taskID string) string
	// NodeName is set as a label on containers.
	NodeName string
	// Network provides the network namespaces of tasks. NameServer is the DNS server address inside
	// them.
	Network    executor.Network
	NameServer netip.Addr
	Images     Images
	// Files provides the secrets and configs of tasks.
	Files *files.Store
	// Volumes stores data that outlives tasks.
	Volumes *volumes.Store
	// Gate delays operations on containers that are frozen for a snapshot. A node's executors share it. It may be nil.
	Gate *freeze.Gate
	// Canary tests the node after a failed start. It may be nil.
	Canary *Canary
	// Logs runs the log drivers.
	Logs *logship.Shipper
	// Devices is the catalog of CDI devices.
	Devices devices.Catalog
	// Init is the binary that runs as PID 1 in containers that request an init (cmd/muster-init). It is
	// empty if the host has none.
	Init string
	// Parallel is how many containers are prepared, how many are started and how many are released concurrently; twice
	// the number of cores when 0.
	Parallel int
	// Standalone selects the node's standalone containers instead of its tasks. Neither kind of executor lists the
	// other's containers. A standalone executor has no Network, and is used through [NewStandalone].
	Standalone bool
	Log        *slog.Logger
}

// Executor runs tasks with containerd. Its methods may be called concurrently for different tasks,
// but calls for one task must be serialized.
type Executor struct {
	cfg  Config
	host host
	node template.Node // template data, without the node ID
	// Each phase has its own concurrency limit. Preparations and releases mostly wait for the disk and the kernel, so
	// in a shared queue they would delay starts while the cores are idle.
	preparing, starting, releasing slots
	// ranges allocates ID ranges for user namespaces.
	ranges userns.Pool
	// sandboxes serializes the changes to each pod's sandbox.
	sandboxes keylock.Locks
	// exitsAreKept is set by Managed.KeepExits, before any other use of the executor.
	exitsAreKept bool

	mu    sync.Mutex
	users map[userKey]specs.User
	// stale lists the health checks left by the previous daemon, by task.
	stale map[string][]string
	// parents stores the cgroup parents of the containers that do not use CgroupParent.
	parents map[string]string
}

var (
	_ executor.Executor = (*Executor)(nil)
	_ executor.Prober   = (*Executor)(nil)
)

// New returns an executor backed by containerd.
func New(cfg Config) (*Executor, error) {
	if cfg.Namespace == "" {
		cfg.Namespace = Namespace
	}
	if cfg.Snapshotter == "" {
		cfg.Snapshotter = "overlayfs"
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Gate == nil {
		cfg.Gate = &freeze.Gate{}
	}
	if cfg.Standalone {
		cfg.Network = noNetwork{}
	}
	host := inspectHost()
	if cfg.Parallel <= 0 {
		cfg.Parallel = 2 * host.cores
	}
	host.DefaultAppArmor = cfg.AppArmorProfile
	if err := cgroup.Parent(cfg.CgroupParent).Validate(); err != nil {
		return nil, fmt.Errorf("cgroup parent %q: %w", cfg.CgroupParent, err)
	}
	for _, dir := range []string{cfg.StateDir, cfg.RunDir} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return nil, fmt.Errorf("create executor directory: %w", err)
		}
	}
	stale, err := staleExecs(cfg.RunDir)
	if err != nil {
		return nil, err
	}
	return &Executor{
		cfg:   cfg,
		host:  host,
		node:  runconfig.Node(cfg.NodeName),
		users: make(map[userKey]specs.User),
		stale: stale,

		preparing: make(slots, cfg.Parallel),
		starting:  make(slots, cfg.Parallel),
		releasing: make(slots, cfg.Parallel),
		parents:   make(map[string]string),
	}, nil
}

// slots limits concurrency. Once the host's cores are busy, additional concurrent operations only slow each other down.
type slots chan struct{}

// acquire waits for a free concurrency slot. The caller must call release to free it.
func (s slots) acquire(ctx context.Context) (release func(), err error) {
	select {
	case s <- struct{}{}:
		return func() { <-s }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (x *Executor) inNamespace(ctx context.Context) context.Context {
	return namespaces.WithNamespace(ctx, x.cfg.Namespace)
}

func (x *Executor) containers() containers.Store { return x.cfg.Client.ContainerService() }

func (x *Executor) tasks() tasks.TasksClient {
	return gatedTasks{x.cfg.Client.TaskService(), x.cfg.Gate}
}

func (x *Executor) snapshots() snapshots.Snapshotter {
	return x.cfg.Client.SnapshotService(x.cfg.Snapshotter)
}

// taskDir returns the directory of the files that are bind-mounted into a task's container.
func (x *Executor) taskDir(taskID string) string {
	return filepath.Join(x.cfg.StateDir, "tasks", taskID)
}

// owned filters ids, and keeps only the containers of this executor's kind: tasks or standalone containers. See
// Config.Standalone.
func (x *Executor) owned(ids []string) []string {
	return slices.DeleteFunc(ids, func(s string) bool { return id.IsStandalone(pod.TaskID(s)) != x.cfg.Standalone })
}

// rootKey returns the snapshot key of a container's root file system. For a standalone container, the key differs from
// the container's ID. Otherwise a downgrade would lose the container's files. Releases without support for standalone
// containers would treat the ID as an unknown task, and remove its snapshot.
func rootKey(containerID string) string {
	if id.IsStandalone(containerID) {
		return containerID + "_root"
	}
	return containerID
}

// toErrdefs converts a gRPC error to its errdefs kind. Other errors are returned unchanged.
func toErrdefs(err error) error {
	var fromGRPC interface{ GRPCStatus() *status.Status }
	if errors.As(err, &fromGRPC) {
		return errgrpc.ToNative(err)
	}
	return err
}
