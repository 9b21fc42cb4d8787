package server

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/route/routestats"
)

const (
	// withdrawalLifetime outlasts an election. Without a leader or a daemon, this node may be the last one that serves.
	withdrawalLifetime = 30 * time.Second
	// minOutage exceeds the age of the other nodes' successes, which thus do not precede the crash of an application.
	minOutage = 15 * time.Second
	// minFailures is the number of recent failures below which a route is not unreachable.
	minFailures = 3
)

// isWithin reports whether a time, which may be nil, is less than d ago.
func isWithin(at *time.Time, d time.Duration) bool { return at != nil && time.Since(*at) < d }

// serveHealth serves healthPath.
func (h *handler) serveHealth(ctx context.Context, w http.ResponseWriter) {
	w.Header().Set("Cache-Control", "no-store")
	if isWithin(h.withdrawnAt.Load(), withdrawalLifetime) || h.table.Load().relay.isAbandoned(ctx) {
		http.Error(w, `this node cannot serve routes: see "muster findings"`, http.StatusServiceUnavailable)
		return
	}
	_, _ = io.WriteString(w, "ok\n")
}

// health serves PathHealth.
func (c *control) health(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	switch query.Get(ParamWithdrawn) {
	case "true":
		c.handler.withdrawnAt.Store(new(time.Now()))
	case "false":
		c.handler.withdrawnAt.Store(nil)
	}
	var result Health
	if isWithin(c.handler.dialFailedAt.Load(), routestats.RecentWindow) {
		result.Unreachable = c.history.unreachable()
	}
	if err := dialAny(r.Context(), c.handler.table.Load().backendsOf(query.Get(ParamTest))); err != nil {
		result.TestError = err.Error()
	}
	respond(w, result)
}

// unreachable returns the routes whose requests mostly fail for lack of a connection. It returns none unless they belong
// to more services than the working routes do, so that one application cannot cost the others their node.
func (h *history) unreachable() (names []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	at := time.Since(h.started)
	dialFailed := func(b *backend) bool { return isWithin(b.failedAt.Load(), routestats.RecentWindow) }
	failing, working := make(map[string]bool), make(map[string]bool)
	for name, host := range h.table().hosts.All() {
		for _, r := range host.routes {
			start := r.totalsAt(windowStart(at, routestats.RecentWindow))
			recent, early := r.totals(at).outcomesSince(start), r.totalsAt(windowStart(at, minOutage)).outcomesSince(start)
			keepsFailing := recent.GetFailed() >= minFailures && early.GetFailed() > 0
			switch {
			case recent.GetServed() >= max(1, recent.GetFailed()):
				working[r.serviceID] = true
			case keepsFailing && slices.ContainsFunc(r.backends, dialFailed):
				failing[r.serviceID] = true
				names = append(names, routestats.Name(name, r.path, r.exact))
			}
		}
	}
	if len(failing) <= len(working) {
		return nil
	}
	return names
}

// backendsOf returns a few backends of the route with a [routestats.Name].
func (t *table) backendsOf(name string) []*backend {
	hostname, _, _ := strings.Cut(name, "/")
	hostname = strings.TrimSuffix(hostname, "=")
	if h := t.hosts.Get(hostname); h != nil {
		for _, r := range h.routes {
			if routestats.Name(hostname, r.path, r.exact) == name {
				return r.backends[:min(len(r.backends), maxAttempts)]
			}
		}
	}
	return nil
}

// dialAny returns an error if there are backends, and none accepts a connection.
func dialAny(ctx context.Context, backends []*backend) (err error) {
	results := make(chan error, len(backends))
	for _, b := range backends {
		go func() {
			conn, err := b.dial(ctx, "tcp", "")
			if err == nil {
				_ = conn.Close()
			}
			results <- err
		}()
	}
	for range backends {
		if err = <-results; err == nil {
			break
		}
	}
	return err
}
