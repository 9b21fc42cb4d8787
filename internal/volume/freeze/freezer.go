// Package freeze stops the writers of a volume for a limited time, and runs their snapshot hooks. See DESIGN.md.
package freeze

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/keylock"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// closeTimeout limits the wait for the runtime before a freeze. Operations on the workloads are blocked meanwhile.
const closeTimeout = time.Minute

// Container is a container that has a cgroup.
type Container struct {
	ID string
	// Name identifies the container in errors.
	Name     string
	Settings snapshothook.Settings
	Cgroup   cgroup.Freezer
	// Running is true if the main process has started and has not exited. It may be paused.
	Running bool
}

// Runtime gives access to all containers of a node.
type Runtime interface {
	// Containers returns the containers of a workload, ordered by ID.
	Containers(ctx context.Context, workloadID string) ([]Container, error)
	// Exec runs a command in a container, and kills it when ctx is done.
	Exec(ctx context.Context, containerID string, argv []string) (status int32, output string, err error)
}

// Freezer prepares workloads for a snapshot. It is safe for concurrent use. All exported fields are required.
type Freezer struct {
	Runtime Runtime
	// Gate is the gate that the runtime's operations enter.
	Gate *Gate
	// Dir holds the journal. It must not survive a reboot.
	Dir string
	Log *slog.Logger

	// hooks is locked for a workload from its pre hooks to its post hooks.
	hooks keylock.Locks
	// retry wakes RunAbandonedHooks. It is nil until that method runs.
	retry atomic.Pointer[wait.Signal]
}

// Freeze implements volumes.Freezer. It runs the workloads' pre hooks, then catchUp if there were any, then capture
// while the workloads are frozen, and finally the post hooks. The workloads are thawed after limit at the latest. If
// they are thawed before capture returns, its context is canceled and Freeze fails.
func (f *Freezer) Freeze(ctx context.Context, workloads []string, limit time.Duration, catchUp, capture func(context.Context) error) (pause time.Duration, err error) {
	workloads = slices.Compact(slices.Sorted(slices.Values(workloads))) // the order of locking
	for _, id := range workloads {
		if err := f.hooks.Lock(ctx, id); err != nil {
			return 0, err
		}
		defer f.hooks.Unlock(id)
	}
	hooked, err := f.withHooks(ctx, workloads)
	if err != nil {
		return 0, err
	}
	err = f.runAround(ctx, hooked, func() (err error) {
		if slices.ContainsFunc(hooked, func(c Container) bool { return c.Settings.Pre != nil }) {
			if err := catchUp(ctx); err != nil {
				return err
			}
		}
		pause, err = f.whileFrozen(ctx, workloads, limit, capture)
		return err
	})
	return pause, err
}

// Consistency returns the worst consistency that the containers of the workloads allow.
func (f *Freezer) Consistency(ctx context.Context, workloads []string) (worst clusterpb.Consistency, err error) {
	for _, id := range workloads {
		containers, err := f.Runtime.Containers(ctx, id)
		if err != nil {
			return worst, fmt.Errorf("find the writers: %w", err)
		}
		var settings []snapshothook.Settings
		for _, c := range containers {
			settings = append(settings, c.Settings)
		}
		worst = max(worst, snapshothook.Consistency(settings))
	}
	return worst, nil
}

func (f *Freezer) whileFrozen(ctx context.Context, workloads []string, limit time.Duration, capture func(context.Context) error) (time.Duration, error) {
	cgroups, open, err := f.closeGates(ctx, workloads)
	if err != nil {
		open()
		return 0, fmt.Errorf("freeze the writers: %w", err)
	}
	if len(cgroups) == 0 {
		defer open()
		return 0, capture(ctx)
	}
	frozen, end := context.WithCancel(ctx)
	var capturing errgroup.Group
	pause, err := f.journaled(frozen, request{cgroups, limit}, func() {
		capturing.Go(func() error {
			defer end()
			return capture(frozen)
		})
	})
	end()
	open() // without waiting for capture, which may be stuck on the disk
	errCapture := capturing.Wait()
	return pause, cmp.Or(context.Cause(ctx), err, errCapture)
}

// closeGates blocks the operations on the workloads, and returns the cgroups to freeze. These exclude the cgroups that a
// user has paused, which must stay frozen afterward. The caller must call open, also after an error.
func (f *Freezer) closeGates(ctx context.Context, workloads []string) (cgroups []cgroup.Freezer, open func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	var closed []func()
	open = func() {
		for _, reopen := range closed {
			reopen()
		}
	}
	for _, id := range workloads {
		reopen, err := f.Gate.close(ctx, id)
		if err != nil {
			return nil, open, err
		}
		all, err := f.Runtime.Containers(ctx, id)
		if err != nil {
			reopen()
			return nil, open, err
		}
		selected := slices.DeleteFunc(slices.Clone(all), func(c Container) bool { return !c.Settings.Freeze })
		if len(selected) == 0 && len(all) > 0 {
			reopen()
			continue
		}
		closed = append(closed, reopen)
		for _, c := range selected {
			cgroups = append(cgroups, c.Cgroup)
		}
	}
	cgroups, err = unfrozen(cgroups)
	return cgroups, open, err
}
