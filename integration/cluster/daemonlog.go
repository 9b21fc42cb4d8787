package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
)

// DaemonLog holds the log of a node's daemon, in a cluster with Config.KeepLogs.
type DaemonLog struct {
	mu    sync.Mutex
	lines []string
}

// Write records one line.
func (l *DaemonLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, strings.TrimSpace(string(line)))
	return len(line), nil
}

// Take returns the lines since it was last called.
func (l *DaemonLog) Take() (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines, l.lines = l.lines, nil
	return lines
}

// logger returns the daemon's logger.
func (l *daemonRun) logger() *slog.Logger {
	n := l.of
	log := n.cluster.log.With("on", n.Name)
	if n.cluster.cfg.Faults {
		// The daemon's HTTP servers log recovered panics at the debug level, so watch that level too.
		watch := slog.NewTextHandler(panicWatch{n}, &slog.HandlerOptions{Level: slog.LevelDebug})
		log = slog.New(slog.NewMultiHandler(log.Handler(), watch))
	}
	if !n.cluster.cfg.KeepLogs {
		return log
	}
	return slog.New(slog.NewMultiHandler(log.Handler(), slog.NewTextHandler(&n.Log, nil)))
}

// panicWatch reads a daemon's log, and records every recovered panic as a violated invariant.
// A panic that is not recovered ends the test binary, and a panic in a controller stops the daemon.
type panicWatch struct{ node *Node }

// Write checks one line.
func (w panicWatch) Write(line []byte) (int, error) {
	// These strings mark a panic recovered by muster, net/http, fmt or log/slog, or a runtime error.
	for _, sign := range []string{"panicked", "panic serving", "(PANIC=", "!PANIC", "runtime error:", "runtime/panic.go"} {
		if bytes.Contains(line, []byte(sign)) {
			v := w.node.cluster.Invariants
			v.mu.Lock()
			defer v.mu.Unlock()
			v.failf("%s recovered from a panic: %s", w.node.Name, line)
			break
		}
	}
	return len(line), nil
}
