package cluster

import (
	"log/slog"
	"strings"
	"sync"
)

// DaemonLog has what a node's daemon logged, in a cluster with Config.KeepLogs.
type DaemonLog struct {
	mu    sync.Mutex
	lines []string
}

// Write takes one line.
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

// logger is that of the daemon.
func (l *life) logger() *slog.Logger {
	n := l.of
	log := n.cluster.log.With("on", n.Name)
	if !n.cluster.cfg.KeepLogs {
		return log
	}
	return slog.New(slog.NewMultiHandler(log.Handler(), slog.NewTextHandler(&n.Log, nil)))
}
