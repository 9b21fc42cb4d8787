package engine

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor/containerd"
)

// Run resumes the containers where the previous daemon left them, and monitors them until ctx is done. The containers
// keep running afterward.
func (e *Engine) Run(ctx context.Context) error {
	defer e.workers.close()
	backoff := wait.Jittered(100*time.Millisecond, 10*time.Second)
	for {
		err := e.restore(ctx)
		if err == nil || ctx.Err() != nil {
			break
		}
		delay := backoff.Next()
		e.cfg.Log.WarnContext(ctx, "cannot restore the standalone containers: will retry", "in", delay, "err", err)
		wait.Sleep(ctx, delay)
	}
	e.watchOOM(ctx)
	return nil
}

// restore reconciles the records with the processes. If it fails, no container has been changed.
func (e *Engine) restore(ctx context.Context) error {
	all := slices.DeleteFunc(e.all(), func(c *container) bool { return c.damage != nil })
	processes, err := e.findProcesses(ctx, all)
	if err != nil {
		return err
	}
	var alive []*standalonepb.Container
	for _, c := range all {
		if p := processes[c.id]; hasProcess(c.get()) && p != 0 && p != containerd.ProcessExited {
			alive = append(alive, c.get())
		}
	}
	if err := e.cfg.Networks.Restore(ctx, alive); err != nil {
		return err
	}
	if err := e.purgeRemains(ctx); err != nil {
		return err
	}
	var wg sync.WaitGroup
	for _, c := range all {
		wg.Go(func() { c.resume(ctx, processes[c.id]) })
	}
	wg.Wait()
	e.restartAll(ctx, all)
	close(e.restored)
	return nil
}

func (e *Engine) findProcesses(ctx context.Context, all []*container) (map[string]containerd.Process, error) {
	if len(all) == 0 {
		return nil, nil //nolint:nilnil // without containers, there is no need to wait for containerd
	}
	var active []string
	for _, c := range all {
		if e.cfg.Runtime.Adopt(c.id, c.get().GetSpec().GetRuntime()); hasProcess(c.get()) {
			active = append(active, c.id)
		}
	}
	return e.cfg.Runtime.Processes(ctx, active)
}

// purgeRemains cleans up after the previous daemon. It completes unfinished removals and undoes unfinished creations.
func (e *Engine) purgeRemains(ctx context.Context) error {
	for _, suffix := range []string{creating, removed} {
		list, err := e.records.list(suffix)
		if err != nil {
			return err
		}
		for _, r := range list {
			var volumes []string
			if suffix == creating || r.state.GetSpec().GetAutoRemove() {
				volumes = anonymousVolumes(r.state)
			}
			e.cfg.Runtime.Adopt(r.state.GetId(), r.state.GetSpec().GetRuntime())
			e.purge(ctx, r.state.GetId(), volumes)
		}
	}
	if err := e.cfg.Runtime.RemoveLogs(func(id string) bool { _, err := e.byID(id); return err == nil }); err != nil {
		e.cfg.Log.WarnContext(ctx, "cannot remove the logs of removed containers", "err", err)
	}
	return nil
}

// resume restores a container whose process is in the state p. If the container must be started, resume only sets its
// state to RESTARTING.
func (c *container) resume(ctx context.Context, p containerd.Process) {
	unlock, err := c.lock(ctx, c.busy)
	if err != nil {
		return
	}
	defer unlock()
	s := c.edit()
	switch {
	case hasProcess(s) && p != 0 && p != containerd.ProcessExited:
		c.warn(ctx, "start the logger and the resolver", c.demand(ctx))
		// Get the PID from the runtime. The record has none, because it was saved before the process started.
		s.Status.Pid, err = c.e.cfg.Runtime.Run(ctx, c.id)
		if p == containerd.ProcessLoaded {
			c.warn(ctx, "start", err)
		}
		if s.State = running; p == containerd.ProcessPaused {
			s.State = paused
		}
		c.publish(version{state: s})
		c.monitor(ctx)
		return
	case hasProcess(s):
		if exit := c.awaitExit(ctx); ctx.Err() == nil {
			c.finish(ctx, exit)
		}
	case s.GetSpec().GetAutoRemove() && s.GetState() != created:
		c.autoRemove(ctx)
	case p != 0:
		c.free(ctx)
	}
	// As in Docker, a container that a user has stopped stays stopped after a daemon restart, unless its restart policy
	// is "always".
	s = c.edit()
	always := s.GetSpec().GetRestart().GetCondition() == standalonepb.RestartPolicy_CONDITION_ALWAYS
	if s.GetState() == exited && (always || shouldRestart(s)) {
		s.State = restarting
		c.publish(version{state: s})
	}
}

// restartAll starts the restarting containers in the background. If a container depends on older containers through a
// shared namespace or a link, it waits for those containers first.
func (e *Engine) restartAll(ctx context.Context, all []*container) {
	slices.SortFunc(all, func(a, b *container) int {
		return a.get().GetCreatedAt().AsTime().Compare(b.get().GetCreatedAt().AsTime())
	})
	attempts := make(map[*container]chan struct{})
	for _, c := range all {
		s := c.get().GetSpec()
		if c.get().GetState() != restarting {
			continue
		}
		var first []chan struct{}
		for _, entry := range append([]string{s.GetNetworkContainer(), s.GetPidContainer(), s.GetIpcContainer()}, legacyLinks(s.GetEndpoints())...) {
			ref, _, _ := strings.Cut(entry, ":")
			if peer, err := e.byRef(ref); err == nil && attempts[peer] != nil {
				first = append(first, attempts[peer])
			}
		}
		done := make(chan struct{})
		attempts[c] = done
		e.workers.start(ctx, func(ctx context.Context) {
			defer close(done)
			for _, attempt := range first {
				<-attempt
			}
			c.restartByPolicy(ctx)
		})
	}
}
