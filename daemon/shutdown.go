package daemon

import (
	"bytes"
	"context"
	"log/slog"
	"os/exec"
	"sync"
	"time"

	"github.com/muster/muster/daemon/internal/standalone"
	"github.com/muster/muster/daemon/node"
)

const (
	// evacuationLimit limits how long a host shutdown waits for this node's tasks to move.
	// TimeoutStopSec in muster.service is longer.
	evacuationLimit = 60 * time.Second
	// systemdTimeout limits a query to systemd.
	systemdTimeout = 2 * time.Second
)

// withEvacuation returns a context that is canceled after ctx. If the host is shutting down,
// cancellation waits until the tasks have moved off the node and the standalone containers have stopped.
func withEvacuation(ctx context.Context, n *node.Node, engine *standalone.Engine, log *slog.Logger) (_ context.Context, stop func()) {
	running, end := context.WithCancel(context.WithoutCancel(ctx))
	watch := context.AfterFunc(ctx, func() {
		defer end()
		if !hostIsShuttingDown(running) {
			return
		}
		log.InfoContext(running, "the host is shutting down: moving tasks to other nodes", "limit", evacuationLimit)
		limit, cancel := context.WithTimeout(running, evacuationLimit)
		defer cancel()
		var containers sync.WaitGroup
		defer containers.Wait()
		containers.Go(func() { engine.Shutdown(limit) })
		if err := n.Evacuate(limit); err != nil {
			log.WarnContext(running, "the host is shutting down with tasks still running", "err", err)
		}
	})
	return running, func() { watch(); end() }
}

// hostIsShuttingDown queries systemd and reports whether the host is shutting down. Without systemd, a
// shutdown cannot be distinguished from a daemon restart.
func hostIsShuttingDown(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()
	// Ignore the error: systemctl has a different exit status for each state (systemctl(1)).
	out, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output()
	return string(bytes.TrimSpace(out)) == "stopping"
}
