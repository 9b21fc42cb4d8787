package bridge

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
)

// Changed must be called when the result of Config.Cluster changes. It does not block.
func (c *Connector) Changed() { c.changed.Notify() }

// run calls reconcile after every change until ctx is done, so that the cluster stores exactly the endpoints that this
// node's containers have.
func (c *Connector) run(ctx context.Context) {
	if c.m.awaitRestore(ctx) != nil {
		return
	}
	c.m.mu.Lock()
	unverified := overlayEndpoints(c.m.sandboxes)
	c.m.mu.Unlock()
	backoff := wait.Jittered(250*time.Millisecond, 10*time.Second)
	for ctx.Err() == nil {
		if err := c.reconcile(ctx, unverified); err != nil && ctx.Err() == nil {
			delay := backoff.Next()
			c.m.cfg.Log.WarnContext(ctx, "cannot update the containers' connections to the cluster's networks: will retry", "in", delay, "err", err)
			wait.Sleep(ctx, delay)
			continue
		}
		backoff.Reset()
		select {
		case <-ctx.Done():
		case <-c.changed:
		}
	}
}

// reconcile compares the cluster's endpoints with the containers' endpoints. It releases an endpoint that exists only
// in the cluster, and repairs an endpoint that exists only in a container. It also repairs the endpoints in the map
// "unverified", because an interrupted change may have deleted their devices. It removes each repaired endpoint from
// that map.
func (c *Connector) reconcile(ctx context.Context, unverified map[string]*endpoint) (err error) {
	// A new endpoint appears first in c.m.pending, then in the cluster's state, and then in c.m.sandboxes. Read all
	// three with c.m.mu held, so that a new endpoint is never mistaken for a stray or a missing one.
	c.m.mu.Lock()
	w, settled, pending := c.m.cfg.Cluster(), maps.Clone(c.m.sandboxes), overlayEndpoints(c.m.pending)
	maps.DeleteFunc(settled, func(sandboxID string, _ *sandbox) bool { return c.m.pending[sandboxID] != nil })
	current := overlayEndpoints(c.m.sandboxes)
	if c.m.directory != nil && c.m.directory.confined != (w != nil && w.DenyEgress) {
		c.m.sendNames()
	}
	c.m.mu.Unlock()
	if w == nil {
		return nil
	}
	stored := assigned(w)
	for endpointID := range stored {
		if current[endpointID] == nil && pending[endpointID] == nil {
			if err := c.cluster.Release(ctx, endpointID); err != nil {
				return err
			}
		}
	}
	for _, s := range settled {
		for _, e := range s.endpoints {
			if !e.isOverlay() || stored[e.id] && unverified[e.id] == nil {
				continue
			}
			failed := c.repair(ctx, s, e, stored[e.id])
			if err = errors.Join(err, failed); failed == nil {
				delete(unverified, e.id)
			}
		}
	}
	return err
}

// repair restores an endpoint with its addresses. If the cluster rejects the endpoint, as after a restore from an older
// backup, the container is disconnected.
func (c *Connector) repair(ctx context.Context, s *sandbox, e *endpoint, stored bool) error {
	if !stored {
		_, err := c.put(ctx, s, e)
		if errdefs.IsNotFound(err) || errdefs.IsAlreadyExists(err) || errdefs.IsFailedPrecondition(err) {
			c.m.cfg.Log.WarnContext(ctx, "disconnecting a container that the cluster no longer accepts", "container", s.id, "network", e.network.name, "err", err)
			return c.cluster.Disconnect(ctx, s.id, e.network.id)
		}
		if err != nil {
			return err
		}
	}
	return c.plug(ctx, s, e)
}

// Leave disconnects the running containers from the networks of a cluster that the node has left.
func (c *Connector) Leave(ctx context.Context) {
	c.m.mu.Lock()
	all := slices.Collect(maps.Values(c.m.sandboxes))
	c.m.mu.Unlock()
	for _, s := range all {
		for _, e := range s.endpoints {
			if !e.isOverlay() {
				continue
			}
			if err := c.cluster.Disconnect(ctx, s.id, e.network.id); err != nil {
				c.m.cfg.Log.WarnContext(ctx, "cannot disconnect a container from a network of the cluster", "container", s.id, "network", e.network.name, "err", err)
			}
		}
	}
}
