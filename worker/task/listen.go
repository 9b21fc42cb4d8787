package task

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/executor"
)

const (
	// listenTimeout limits the wait for a task to listen on its published ports, if the task has no health check. After
	// the timeout, the task counts as running anyway.
	listenTimeout = 10 * time.Second
	// exposedTimeout limits the wait for a task to listen on one of its image's exposed ports. It applies to tasks that
	// are reached by name. The timeout is short, because not every container of such an image runs a server.
	exposedTimeout = 3 * time.Second
	// listenPoll is the initial polling interval. It backs off up to maxListenPoll.
	listenPoll    = 10 * time.Millisecond
	maxListenPoll = 250 * time.Millisecond
)

// awaitListeners waits until the task listens, because earlier connections would be refused. The task must listen on
// all its published TCP ports. A task without such ports must listen on one of the target ports of its routes and
// balancers. A task that is reached only by name must listen on one of its image's exposed ports. The wait is limited.
// It reports whether the task listens, and returns a status message if the wait for published or target ports timed out.
func awaitListeners(ctx context.Context, cfg Config, t *clusterpb.Task) (listening bool, message string) {
	var ports []uint16
	for _, p := range t.GetPorts() {
		if key := port.Of(p); key == port.TCP(key.Number) {
			ports = append(ports, uint16(p.GetTarget()))
		}
	}
	maxSilent := 0
	if len(ports) == 0 && cfg.Targets != nil {
		// Require only one listening port, because a balancer may list ports that only some of its tasks serve.
		ports = slices.Compact(slices.Sorted(slices.Values(cfg.Targets(t))))
		maxSilent = len(ports) - 1
	}
	if len(ports) == 0 {
		if prober, ok := cfg.Executor.(executor.Prober); ok && hasDNSName(t) {
			exposed, _ := prober.Exposed(ctx, t.GetId()) // on error, do not wait
			silent, err := awaitPorts(ctx, cfg.Mesh, t.GetId(), exposed, len(exposed)-1, exposedTimeout)
			return err == nil && len(silent) < len(exposed), ""
		}
		return false, ""
	}
	silent, err := awaitPorts(ctx, cfg.Mesh, t.GetId(), ports, maxSilent, listenTimeout)
	switch {
	case err != nil:
		return false, fmt.Sprintf("cannot determine whether it is listening: %v", err)
	case len(silent) > 0:
		return false, fmt.Sprintf("nothing in it listens on %s after %s; it receives connections anyway", formatPorts(silent), listenTimeout)
	}
	return true, ""
}

// awaitPorts waits until the task listens on the ports. The parameter maxSilent is how many of them may
// remain without a listener. On timeout it returns the ports without a listener, and the error of the last
// check.
func awaitPorts(ctx context.Context, mesh Mesh, taskID string, ports []uint16, maxSilent int, limit time.Duration) ([]uint16, error) {
	if len(ports) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	delays := wait.Exact(listenPoll, maxListenPoll)
	for {
		silent, err := mesh.Silent(ctx, taskID, ports)
		if err == nil && len(silent) <= maxSilent {
			return nil, nil
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return silent, err
		}
	}
}

// formatPorts formats ports as "80/tcp, 443/tcp".
func formatPorts(ports []uint16) string {
	var names []string
	for _, p := range slices.Sorted(slices.Values(ports)) {
		names = append(names, port.TCP(uint32(p)).String())
	}
	return strings.Join(slices.Compact(names), ", ")
}
