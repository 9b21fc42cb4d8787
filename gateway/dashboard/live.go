package dashboard

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/internal/wait"
	eventspb "github.com/muster/muster/proto/events/v1"
)

const (
	// The delay between two loads of a live page is reloadDelayFactor times the duration of the previous
	// load, and at least minReloadDelay. Larger clusters are therefore queried less often.
	reloadDelayFactor = 4
	minReloadDelay    = 250 * time.Millisecond
	// pingInterval is how often a ping is sent during a long delay.
	pingInterval = 10 * time.Second

	eventStreamType = "text/event-stream"
)

// page serves a page as HTML or, at the same URL, its changes as server-sent events.
func page(subject ui.Finder, content ui.Content) ui.Handler {
	return func(w http.ResponseWriter, r *http.Request, req *ui.Request) {
		if r.Header.Get("Accept") == eventStreamType && content.Refresh > 0 {
			req.Live = true
			out := newEventWriter(w, r)
			defer out.close()
			follow(r.Context(), out, req, func(ctx context.Context) *ui.Page {
				if err := req.Authorize(ctx); err != nil {
					denied := deniedPage(req, err)
					denied.Refresh = ui.RefreshSlow // keep refreshing, because the role may be granted again
					return denied
				}
				return ui.Load(ctx, req, subject, content)
			})
			return
		}
		writePage(w, r, ui.Load(r.Context(), req, subject, content))
	}
}

// follow sends a page whenever it changes, until ctx is done or the client disconnects. Nothing is
// queued, so a slow client skips intermediate versions of the page.
func follow(ctx context.Context, out *eventWriter, req *ui.Request, load func(context.Context) *ui.Page) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var changed <-chan struct{}
	var previous error
	for ctx.Err() == nil {
		start := time.Now()
		p := load(ctx)
		if ctx.Err() != nil || out.sendPage(p) != nil {
			break
		}
		if changed == nil && p.Err == nil {
			changed = watch(ctx, req, p.Subject.EventFilters)
		}
		rest := max(reloadDelayFactor*time.Since(start), minReloadDelay)
		if p.Err != nil && p.Data == nil {
			// Cap the delay. The failed load was slow because it waited for a leader, not because it was expensive.
			rest = min(rest, pingInterval)
		}
		// Waiting for a connection costs the cluster nothing, so retry soon. This includes the first load after a
		// disconnect, which times out if the connection returns just before the load's deadline.
		if errors.Is(p.Err, ui.ErrDisconnected) || errors.Is(previous, ui.ErrDisconnected) {
			rest, p.Refresh = minReloadDelay, 0
		}
		previous = p.Err
		keepAlive(ctx, out, rest)
		awaitChange(ctx, p.Refresh-rest, changed)
	}
	if errors.Is(context.Cause(ctx), session.ErrEnded) {
		_ = out.send("ended", "") // last event, so the error is irrelevant
	}
}

// keepAlive sleeps for the given delay. It sends pings meanwhile, so that the browser does not consider
// the stream dead.
func keepAlive(ctx context.Context, out *eventWriter, rest time.Duration) {
	for ; rest > pingInterval && ctx.Err() == nil; rest -= pingInterval {
		wait.Sleep(ctx, pingInterval)
		_ = out.send("ping", "") // the next sendPage reports the error
	}
	wait.Sleep(ctx, rest)
}

func awaitChange(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
}

// watch signals when the cluster has events that match the filters.
func watch(ctx context.Context, req *ui.Request, filters []string) <-chan struct{} {
	changed := wait.NewSignal()
	signal := func(r *eventspb.WatchEventsResponse) error {
		if len(r.GetEvents()) > 0 {
			changed.Notify()
		}
		return nil
	}
	ui.Background(req.Log, func() {
		// If this fails, the page still refreshes on its timer and shows the error.
		_ = client.FollowEvents(ctx, eventspb.NewEventServiceClient(req.Conn), &eventspb.WatchEventsRequest{Filters: filters}, signal, nil)
	})
	return changed
}
