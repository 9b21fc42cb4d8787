package engine

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
)

// Short names of the states.
const (
	created    = standalonepb.State_STATE_CREATED
	running    = standalonepb.State_STATE_RUNNING
	paused     = standalonepb.State_STATE_PAUSED
	restarting = standalonepb.State_STATE_RESTARTING
	exited     = standalonepb.State_STATE_EXITED
	removing   = standalonepb.State_STATE_REMOVING
)

// container is the state machine of one container.
type container struct {
	e     *Engine
	id    string
	image *images.Image
	// damage is why the record cannot be read, or nil. Such a container can only be removed.
	damage  error
	version atomic.Pointer[version]
	// restarts counts the restart requests in progress, which suspend auto-removal.
	restarts   atomic.Int32
	streak     atomic.Pointer[streak] // nil before the first exit
	wasHealthy atomic.Bool            // since the daemon started

	// files and busy are locks, taken in this order. A start, a removal and Engine.Hold take the files lock. Every
	// change takes the busy lock, but releases it while waiting for the process to exit.
	files, busy chan struct{}

	// The remaining fields are guarded by the busy lock.

	// delay is the last delay of the restart policy.
	delay time.Duration
	// removalDelay is the last delay before the retry of a removal, and stopRemoval cancels that retry.
	removalDelay time.Duration
	stopRemoval  func()
	// stopChecks stops the health checks. stopRestart cancels a pending restart. release undoes the call of Demand that
	// keeps the logger and the resolver running. None of them is nil, and all are idempotent.
	stopChecks, stopRestart, release func()
}

// version is one immutable state of a container. The versions form a list, so that a waiting goroutine sees every
// version.
type version struct {
	state *standalonepb.Container
	// exit is set if this version records the container's exit. failed is set if it records a failed start. removed is
	// set on the last version.
	exit, failed, removed bool
	// replaced is closed after next is set.
	replaced chan struct{}
	next     *version
}

func newContainer(e *Engine, r record) *container {
	c := &container{
		e: e, id: r.state.GetId(), image: r.image, damage: r.damage, files: make(chan struct{}, 1), busy: make(chan struct{}, 1),
		stopChecks: func() {}, stopRestart: func() {}, stopRemoval: func() {}, release: func() {},
	}
	c.version.Store(&version{state: r.state, replaced: make(chan struct{})})
	return c
}

func (c *container) get() *standalonepb.Container { return c.version.Load().state }

// edit returns a copy of the state for the caller to modify and publish.
func (c *container) edit() *standalonepb.Container { return proto.CloneOf(c.get()) }

// publish makes v the current version.
func (c *container) publish(v version) {
	v.replaced = make(chan struct{})
	old := c.version.Swap(&v)
	old.next = &v
	close(old.replaced)
}

// save stores a state durably.
func (c *container) save(s *standalonepb.Container) error {
	if c.damage != nil {
		return fmt.Errorf("container %s can only be removed: %w: %w", c.id, c.damage, errdefs.ErrFailedPrecondition)
	}
	return c.e.records.save(record{state: s, image: c.image})
}

// record is like save, but logs an error instead of returning it. Use it for a change that must take effect even if the
// disk is full.
func (c *container) record(ctx context.Context, s *standalonepb.Container) {
	if err := c.save(s); err != nil {
		c.warn(ctx, "save its state", err)
	}
}

// warn logs an error that has no caller to return to.
func (c *container) warn(ctx context.Context, step string, err error) {
	if err != nil && ctx.Err() == nil {
		c.e.cfg.Log.WarnContext(ctx, "a container operation failed", "container", c.id, "step", step, "err", err)
	}
}

func (c *container) emit(action string, attributes map[string]string) {
	c.e.Emit(c.get(), action, attributes)
}

// lock takes locks in the given order. It returns NotFound if the container was removed in the meantime.
func (c *container) lock(ctx context.Context, locks ...chan struct{}) (unlock func(), err error) {
	held := 0
	unlock = func() {
		for _, l := range locks[:held] {
			<-l
		}
	}
	for ; held < len(locks) && ctx.Err() == nil; held++ {
		select {
		case locks[held] <- struct{}{}:
		case <-ctx.Done():
			held--
		}
	}
	if err = context.Cause(ctx); err == nil && c.version.Load().removed {
		err = errNoSuchContainer(c.id)
	}
	if err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

// await returns the first version after v that satisfies a condition. If the container is removed first, it returns the
// final version.
func (v *version) await(ctx context.Context, condition func(*version) bool) (*version, error) {
	for !v.removed {
		if err := await(ctx, v.replaced); err != nil {
			return nil, err
		}
		if v = v.next; condition(v) {
			break
		}
	}
	return v, nil
}

func isExit(v *version) bool { return v.exit }

// hasProcess reports whether a container is running or paused.
func hasProcess(s *standalonepb.Container) bool {
	return s.GetState() == running || s.GetState() == paused
}

// isActive reports whether a container has a process or is about to be restarted.
func isActive(s *standalonepb.Container) bool { return hasProcess(s) || s.GetState() == restarting }
