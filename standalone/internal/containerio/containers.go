// Package containerio gives access to the streams and files of standalone containers. It connects the engine to the
// servers that tasks and standalone containers share, and serves RootFSService. See DESIGN.md.
package containerio

import (
	"context"
	"path"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"

	"github.com/muster/muster/internal/volume/archive"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/standalone/internal/engine"
	"github.com/muster/muster/worker/containers"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/inside"
	"github.com/muster/muster/worker/meter"
	"github.com/muster/muster/worker/stats"
)

// Containers are the node's standalone containers.
type Containers struct {
	*engine.Engine
	// Executor and Runtime access the engine's containers. Tasks is a client for their containerd namespace.
	Executor *containerd.Standalone
	Runtime  executor.Inside
	Tasks    tasks.TasksClient
	// RunDir is the logger's run directory. Demand keeps the logger running until release is called.
	RunDir string
	Demand func(ctx context.Context) (release func(), err error)
}

var (
	_ containers.Standalone = Containers{}
	_ inside.Standalone     = Containers{}
)

// Task implements containers.Standalone.
func (Containers) Task(c *standalonepb.Container) *clusterpb.Task { return engine.Task(c) }

// EtcDir implements containers.Standalone. A container that joins another container's network namespace uses that
// container's files in /etc.
func (all Containers) EtcDir(c *standalonepb.Container) string {
	for c.GetSpec().GetNetworkContainer() != "" {
		if c, _ = all.Get(c.GetSpec().GetNetworkContainer()); c == nil {
			return ""
		}
	}
	return all.Executor.EtcDir(c.GetId())
}

// Meter measures standalone containers, which may have cgroup parents of their own.
type Meter struct {
	stats.Meter
	Engine *engine.Engine
}

// Container implements stats.Meter.
func (m Meter) Container(t *clusterpb.Task, i int) (*statspb.Sample, error) {
	if c, _ := m.Engine.Get(t.GetId()); c.GetSpec().GetRuntime().GetCgroupParent() != "" {
		return meter.New(path.Join("/", c.GetSpec().GetRuntime().GetCgroupParent())).Container(t, i)
	}
	return m.Meter.Container(t, i)
}

func hasProcess(c *standalonepb.Container) bool {
	return c.GetState() == standalonepb.State_STATE_RUNNING || c.GetState() == standalonepb.State_STATE_PAUSED
}

// WithRoot implements inside.Standalone.
func (all Containers) WithRoot(ctx context.Context, id string, f func(archive.Root) error) error {
	root, release, err := all.openRoot(ctx, id)
	if err != nil {
		return err
	}
	defer release()
	defer root.Close()
	return f(root)
}

// openRoot opens a container's root file system. If the container has no process, openRoot blocks its start and removal
// until release is called, because the file system can be mounted only once at a time.
func (all Containers) openRoot(ctx context.Context, id string) (root archive.Root, release func(), err error) {
	for {
		c, changed, err := all.Watch(id)
		if err != nil {
			return root, nil, err
		}
		if hasProcess(c) {
			if root, err = all.Runtime.Root(ctx, id); err == nil || !awaitExit(ctx, changed) {
				return root, func() {}, err
			}
			continue
		}
		if c, release, err = all.Hold(ctx, id); err != nil {
			return root, nil, err
		}
		if !hasProcess(c) {
			if root, err = all.Executor.StoppedRoot(ctx, engine.Task(c)); err != nil {
				release()
			}
			return root, release, err
		}
		release()
	}
}

// exitTimeout is how long the engine may take to record an exit.
const exitTimeout = 5 * time.Second

// awaitExit reports whether a container's state changes within exitTimeout, as it does if its process has just exited.
func awaitExit(ctx context.Context, changed <-chan struct{}) bool {
	select {
	case <-changed:
		return true
	case <-time.After(exitTimeout):
	case <-ctx.Done():
	}
	return false
}
