package kubefront

import (
	"context"
	"net"
	"os"
	"os/exec"
	"time"

	"github.com/muster/muster/daemon/internal/child"
	"github.com/muster/muster/internal/wait"
)

const (
	// rolePeriod is the interval for checking whether the node is a manager.
	rolePeriod = time.Second
	// startTimeout limits how long a request waits for the helper's socket.
	startTimeout = 10 * time.Second
	// stopTimeout limits the time between the end of the helper's input and its exit.
	stopTimeout = 5 * time.Second
	// maxRestartDelay limits the backoff between restarts. The backoff is reset once the helper has run for longer than
	// this.
	maxRestartDelay = 5 * time.Second
)

// helper runs muster-kube.
type helper struct {
	Server

	socket string
	// needed is signaled when a request finds that the helper is not running, so that the helper starts without waiting
	// for rolePeriod.
	needed wait.Signal
}

// supervise keeps the helper running while the node is a manager, until ctx is done.
func (h helper) supervise(ctx context.Context) {
	for delays := wait.Exact(100*time.Millisecond, maxRestartDelay); ctx.Err() == nil; {
		if !h.IsManager() {
			select {
			case <-time.After(rolePeriod):
			case <-h.needed:
			case <-ctx.Done():
			}
			continue
		}
		started := time.Now()
		err := h.run(ctx)
		if time.Since(started) > maxRestartDelay {
			delays.Reset()
		}
		if ctx.Err() == nil && h.IsManager() {
			h.Log.WarnContext(ctx, "muster-kube exited: restarting it", "err", err)
			wait.Sleep(ctx, delays.Next())
		}
	}
}

// run runs the helper until it exits, the node is no longer a manager, or ctx is done.
func (h helper) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_ = os.Remove(h.socket)                                                                  // left over by a crash
	cmd := exec.Command(h.Binary, "serve", "--socket", h.socket, "--daemon", h.DaemonSocket) //nolint:noctx // stopped gracefully below
	p, err := child.Start(cmd, h.Log)
	if err != nil {
		return err
	}
	go func() {
		defer p.Stop(stopTimeout)
		for wait.Sleep(ctx, rolePeriod) && h.IsManager() {
		}
	}()
	return p.Wait()
}

// dial connects to the helper. It waits for a helper that is starting.
func (h helper) dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for delays := wait.Exact(5*time.Millisecond, 100*time.Millisecond); ; {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", h.socket)
		if err == nil {
			return conn, nil
		}
		h.needed.Notify()
		if !wait.Sleep(ctx, delays.Next()) {
			return nil, err
		}
	}
}
