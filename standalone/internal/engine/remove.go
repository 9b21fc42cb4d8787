package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/event"
)

// The delays between the retries of a failed removal.
const firstRemovalDelay, maxRemovalDelay = 5 * time.Second, 5 * time.Minute

// remove removes a container at a user's request. With force, it kills the container first.
func (c *container) remove(ctx context.Context, force, volumes bool) error {
	for {
		s := c.get()
		switch {
		case isActive(s) && force:
			if err := c.kill(ctx); err != nil {
				return fmt.Errorf("cannot remove container %q: %w", s.GetName(), err)
			}
		case s.GetState() == paused:
			return errtext.Preconditionf("cannot remove container %q: container is paused and must be unpaused first", s.GetName())
		case isActive(s):
			return errtext.Preconditionf("cannot remove container %q: container is %s: stop the container before removing or force remove", s.GetName(), stateName(s))
		}
		// The container may start again before removeInactive takes the locks. The loop then repeats.
		if done, err := c.removeInactive(ctx, volumes); done || err != nil {
			return err
		}
	}
}

// removeInactive removes a container unless it is active. A container that is already gone counts as removed.
func (c *container) removeInactive(ctx context.Context, volumes bool) (done bool, err error) {
	unlock, err := c.lock(ctx, c.files, c.busy)
	if errdefs.IsNotFound(err) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	defer unlock()
	s := c.get()
	if isActive(s) {
		return false, nil
	}
	// A user's removal may run before the automatic removal. In that case the user's removal must also delete the
	// volumes that the automatic removal would have deleted.
	return true, c.destroy(context.WithoutCancel(ctx), volumes || s.GetSpec().GetAutoRemove() && s.GetState() != created)
}

// autoRemove removes an inactive container in the background, as soon as its locks are free.
func (c *container) autoRemove(ctx context.Context) {
	c.e.workers.start(ctx, func(ctx context.Context) {
		_, err := c.removeInactive(ctx, true)
		c.warn(ctx, "remove", err)
	})
}

// retryRemoval repeats a failed removal in the background, because its client may have given up. The caller holds c.busy.
func (c *container) retryRemoval(ctx context.Context, volumes bool) {
	c.stopRemoval()
	c.removalDelay = wait.Double(c.removalDelay, firstRemovalDelay, maxRemovalDelay)
	delay := c.removalDelay
	c.stopRemoval = c.e.workers.start(ctx, func(ctx context.Context) {
		if wait.Sleep(ctx, delay) {
			_, _ = c.removeInactive(ctx, volumes) // the container's status has the error
		}
	})
}

// destroy deletes an inactive container. After an error, the container remains in the state REMOVING until a retry
// succeeds. The caller holds c.files and c.busy.
func (c *container) destroy(ctx context.Context, volumes bool) error {
	e, s := c.e, c.edit()
	s.State, s.Status.Err = removing, ""
	c.publish(version{state: s})
	if err := c.deleteResources(ctx); err != nil {
		s = c.edit()
		s.Status.Err = err.Error()
		c.publish(version{state: s})
		c.retryRemoval(ctx, volumes)
		return fmt.Errorf("cannot remove container %q: %w", s.GetName(), err)
	}
	anonymous := anonymousVolumes(s)
	s = c.edit()
	s.Mounts = nil // the container no longer counts as a user of its volumes
	c.publish(version{state: s})
	if volumes {
		c.warn(ctx, "remove its volumes", removeVolumes(e.cfg.Volumes, anonymous))
	}
	c.warn(ctx, "remove its record", e.records.remove(c.id))
	c.emit(event.Destroy, nil)
	e.mu.Lock()
	delete(e.containers, c.id)
	delete(e.names, s.GetName())
	e.mu.Unlock()
	c.publish(version{state: s, exit: true, removed: true})
	return nil
}

// deleteResources marks a container's record as removed, and deletes its resources.
func (c *container) deleteResources(ctx context.Context) error {
	e := c.e
	// Ignore a missing record, because an earlier attempt may already have renamed it.
	if err := e.records.rename(c.id, live, removed); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return e.cfg.Runtime.Remove(ctx, c.id)
}
