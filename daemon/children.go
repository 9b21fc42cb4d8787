package daemon

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/tasklog"
)

// childLinger is how long the logger and the resolver keep running after their last use, so that a
// series of short-lived containers starts them only once.
const childLinger = 10 * time.Second

// children runs the logger and the DNS resolver on demand: for a cluster membership, a standalone container or a build.
// When the daemon exits, both processes keep running if any container may still exist.
type children struct {
	// supervise starts supervising the processes. The stop callback leaves them running.
	supervise func(ctx context.Context) (stop func(), err error)
	// end stops the processes unless containers remain.
	end func(ctx context.Context) error
	// failed reports an error that cannot be returned to a caller.
	failed func(error)

	mu    sync.Mutex
	users int
	stop  func()      // nil while the processes are not supervised
	idle  *time.Timer // calls stopIdle
}

// demand keeps the processes running until release is called. The caller must call release exactly once. demand does
// not wait for the processes to start.
func (c *children) demand(ctx context.Context) (release func(), err error) {
	ctx = context.WithoutCancel(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stop == nil {
		if c.stop, err = c.supervise(ctx); err != nil {
			return nil, err
		}
	}
	c.users++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.users--
		c.linger(ctx)
	}, nil
}

// linger postpones stopIdle until childLinger from now. The caller holds mu.
func (c *children) linger(ctx context.Context) {
	if c.idle != nil {
		c.idle.Reset(childLinger)
		return
	}
	c.idle = time.AfterFunc(childLinger, func() {
		if err := c.stopIdle(ctx); err != nil {
			c.failed(err)
		}
	})
}

// stopIdle stops the processes if nothing demands them and no containers remain.
func (c *children) stopIdle(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.users > 0 {
		return nil
	}
	c.detach()
	return c.end(ctx)
}

// detach ends the supervision. The caller holds mu.
func (c *children) detach() {
	if c.stop != nil {
		c.stop()
		c.stop = nil
	}
}

// adopt takes over the processes of the previous daemon. They are stopped after childLinger unless they are needed by
// then.
func (c *children) adopt(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.linger(context.WithoutCancel(ctx))
}

// close ends the supervision, and stops the processes if they are no longer needed. It is the last call before the
// daemon exits.
func (c *children) close(ctx context.Context) error {
	err := c.stopIdle(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.detach()
	return err
}

func (r *runtime) newChildren() *children {
	failed := func(err error) { r.log.Error("cannot control the logger or the resolver", "err", err) }
	return &children{failed: failed, end: r.stopIdleChildren, supervise: func(ctx context.Context) (func(), error) {
		logger, err := newLogger(r.cfg, r.dockerSock.file, r.log)
		if err != nil {
			return nil, err
		}
		resolver, err := newResolver(r.cfg, r.names.Succeed, r.log)
		if err != nil {
			return nil, err
		}
		r.logger.Store(logger)
		r.resolver.Store(resolver)
		ctx, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		for _, run := range []func(context.Context) error{logger.Run, resolver.Run, r.names.Run} {
			wg.Go(func() {
				if err := run(ctx); err != nil {
					failed(err)
				}
			})
		}
		wg.Go(func() { tasklog.WarnOfLoss(ctx, r.cfg.RunDir, r.log) })
		return func() { cancel(); wg.Wait() }, nil
	}}
}

// stopIdleChildren stops the logger and the resolver if no containers remain. It finds containers by their
// log pipes and also by their cgroups, because a container's pipe may have been unlinked.
func (r *runtime) stopIdleChildren(ctx context.Context) error {
	tasks, err := tasklog.PipeTasks(r.cfg.RunDir)
	if err != nil || len(tasks) > 0 {
		return err
	}
	if tasks, err = containerd.TasksWithCgroup(r.cfg.CgroupParent); err != nil || len(tasks) > 0 {
		return err
	}
	logger, err := newLogger(r.cfg, nil, r.log)
	if err != nil {
		return err
	}
	resolver, err := newResolver(r.cfg, nil, r.log)
	if err != nil {
		return err
	}
	return errors.Join(logger.Stop(ctx, childGrace), resolver.Stop(ctx, childGrace), r.executor.RemoveCgroups())
}
