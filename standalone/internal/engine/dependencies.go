// Package engine runs the containers that belong to a node instead of a service. See DESIGN.md.
package engine

import (
	"context"
	"log/slog"
	"net/netip"
	"syscall"

	"github.com/muster/muster/internal/api/nodeevents"
	"github.com/muster/muster/internal/volume/freeze"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/volumes"
)

// Config holds an Engine's settings and dependencies. Fields are required unless documented otherwise.
type Config struct {
	// Dir stores the records of the containers.
	Dir      string
	Runtime  Runtime
	Networks Networks
	Volumes  Volumes
	Users    *volumes.Users
	Events   *nodeevents.Log
	// Demand keeps the logger and the DNS resolver running until release is called.
	Demand func(ctx context.Context) (release func(), err error)
	// ImageWarnings returns the warnings about the use of a local image; may be nil.
	ImageWarnings func(name string) []string
	// BridgeWarnings describes the node's findings that break bridge networks; may be nil.
	BridgeWarnings func(context.Context) []string
	// DeniesEgress reports whether containers must not reach other hosts; may be nil.
	DeniesEgress func() bool
	Log          *slog.Logger
}

// Runtime runs containers. [containerd.Standalone] implements it and documents its methods.
type Runtime interface {
	executor.Freezer
	freeze.Meter
	Image(ctx context.Context, name, platform string) (*images.Image, error)
	CheckLimits(ctx context.Context, spec *standalonepb.Spec) (warnings []string)
	Create(ctx context.Context, c containerd.Container) error
	Load(ctx context.Context, c containerd.Container) (pid uint32, err error)
	Run(ctx context.Context, id string) (pid uint32, err error)
	WriteFiles(c containerd.Container) error
	Update(ctx context.Context, c containerd.Container) error
	Exec(ctx context.Context, id string, argv []string) (status int32, output string, err error)
	Kill(ctx context.Context, id string, sig syscall.Signal) error
	Wait(ctx context.Context, id string) (containerd.Exit, error)
	WatchOOM(ctx context.Context, each func(id string)) error
	Reap(ctx context.Context, id string) error
	Remove(ctx context.Context, id string) error
	Adopt(id string, r *standalonepb.Runtime)
	Processes(ctx context.Context, ids []string) (map[string]containerd.Process, error)
	RemoveLogs(exists func(id string) bool) error
}

// Volumes creates and removes the node's volumes. volumes.Local implements it.
type Volumes interface {
	// Ensure creates a volume unless it exists, and reports whether it did.
	Ensure(ctx context.Context, v *clusterpb.VolumeSpec) (created bool, err error)
	// Remove deletes a volume and its data. It returns FailedPrecondition if the volume is in use.
	Remove(name string) error
}

// Networks gives containers their network namespaces. Its methods may be called concurrently for different containers,
// and neither modify nor retain their arguments.
type Networks interface {
	// Check validates an endpoint and returns the ID of its network. It returns NotFound for an unknown network.
	Check(ctx context.Context, e *standalonepb.EndpointSpec) (networkID string, err error)
	// Attach makes a container's network namespace match the container's name, hostname, DNS servers, endpoints and
	// ports. It creates the namespace if there is none, and otherwise keeps the addresses and ports that the container
	// has. The caller has expanded publish_all into ports. On return, the container can resolve names. After an error,
	// nothing has changed.
	Attach(ctx context.Context, c *standalonepb.Container) (*standalonepb.Sandbox, error)
	// Detach frees a container's namespace, addresses and ports. It is idempotent.
	Detach(ctx context.Context, containerID string) error
	// Restore is the first call after the daemon starts. It adopts the sandboxes of the containers that still run, and
	// removes all others.
	Restore(ctx context.Context, running []*standalonepb.Container) error
	// HostGateway returns the host's address in the default bridge, to which "host-gateway" resolves.
	HostGateway() (netip.Addr, error)
}
