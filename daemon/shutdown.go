package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
)

// TimeoutStopSec in muster.service is longer than systemdTimeout plus evacuationLimit.
const (
	// systemdTimeout limits the query for the host's state. systemd is busiest when it stops all units.
	systemdTimeout = 30 * time.Second
	// evacuationLimit limits how long a host shutdown waits for this node's tasks to move.
	evacuationLimit = 60 * time.Second
	// systemdRetry is the delay after a failed query.
	systemdRetry = time.Second
)

// shutdown is the part of stopping the daemon that depends on whether the host shuts down too.
type shutdown struct {
	// hostIsShuttingDown returns an error if the host's state is unknown.
	hostIsShuttingDown func(context.Context) (bool, error)
	evacuate           func(context.Context) error
	stopStandalone     func(context.Context)
	log                *slog.Logger
}

// delay returns a context that is canceled after ctx. If the host is shutting down,
// cancellation waits until the tasks have moved off the node and the standalone containers have stopped.
func (s shutdown) delay(ctx context.Context) (_ context.Context, stop func()) {
	running, end := context.WithCancel(context.WithoutCancel(ctx))
	watch := context.AfterFunc(ctx, func() {
		defer end()
		s.drain(running)
	})
	return running, func() { watch(); end() }
}

func (s shutdown) drain(ctx context.Context) {
	down, err := s.query(ctx)
	limit, cancel := context.WithTimeout(ctx, evacuationLimit)
	defer cancel()
	var containers sync.WaitGroup
	defer containers.Wait()
	switch {
	case err != nil:
		// The host's state is unknown, so this may be only a restart of the daemon. Moving the tasks is harmless in
		// that case, but stopping the standalone containers would cause an outage. If the host does shut down, systemd
		// stops the containers anyway.
		s.log.WarnContext(ctx, "cannot determine whether the host is shutting down: moving tasks to other nodes", "err", err)
	case down:
		s.log.InfoContext(ctx, "the host is shutting down: moving tasks to other nodes", "limit", evacuationLimit)
		containers.Go(func() { s.stopStandalone(limit) })
	default:
		return
	}
	if err := s.evacuate(limit); err != nil {
		s.log.WarnContext(ctx, "the host is shutting down with tasks still running", "err", err)
	}
}

// query retries hostIsShuttingDown for at most systemdTimeout.
func (s shutdown) query(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()
	for {
		down, err := s.hostIsShuttingDown(ctx)
		if err == nil || !wait.Sleep(ctx, systemdRetry) {
			return down, err
		}
	}
}

// hostIsShuttingDown queries systemd and reports whether the host is shutting down. Without systemd, a
// shutdown cannot be distinguished from a daemon restart.
func hostIsShuttingDown(ctx context.Context) (bool, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "systemctl", "is-system-running")
	cmd.Stderr = &stderr
	// systemctl exits with a nonzero status in every state except "running" (systemctl(1)).
	out, err := cmd.Output()
	state := strings.TrimSpace(string(out))
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return false, nil
	case err != nil && (state == "" || state == "unknown"):
		return false, fmt.Errorf("%s: %w: %s", cmd, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return state == "stopping", nil
}
