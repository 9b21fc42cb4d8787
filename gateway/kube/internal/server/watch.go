package server

import (
	"context"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

const (
	// maxWatch limits the duration of a watch. The client then resumes it.
	maxWatch = time.Hour
	// checkInterval is the time between bookmarks, and between checks that the caller's credential has not expired.
	checkInterval = time.Minute
)

// watcher streams the events of one watch request.
type watcher struct {
	server    *Server
	request   *request
	out       *encoder
	bookmarks bool

	visible scope
	// userChanges is the value that Cache.UserChanges had before the last authorization.
	userChanges uint64
}

func (s *Server) watch(ctx context.Context, r *request) error {
	w := &watcher{server: s, request: r, userChanges: s.cache.UserChanges()}
	var err error
	if w.visible, err = s.authorize(ctx, r); err != nil {
		return err
	}
	sel, err := r.parseSelection()
	if err != nil {
		return err
	}
	if w.out, err = newEncoder(r); err != nil {
		return err
	}
	w.bookmarks = sel.AllowWatchBookmarks
	initial, from, err := s.initialEvents(sel)
	if err != nil {
		return err
	}
	timeout := maxWatch
	if seconds := sel.TimeoutSeconds; seconds != nil && *seconds > 0 {
		timeout = time.Duration(min(*seconds, int64(maxWatch/time.Second))) * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	r.w.Header().Set("Content-Type", "application/json")
	position := s.cache.Watch(sel.query, from)
	err = w.send(initial)
	if err == nil && sel.SendInitialEvents != nil && *sel.SendInitialEvents {
		err = w.bookmark(from, map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	}
	if err == nil {
		err = w.follow(ctx, position)
	}
	if err != nil && ctx.Err() == nil {
		w.out.buf = w.out.buf[:0]
		_ = w.event(watch.Error, func() error { return addJSON(w.out, "", statusOf(r.explain(err))) })
		_ = w.flush()
	}
	return nil
}

// initialEvents returns the events that describe the current state, if the client needs them. It also returns the
// version after which the changes start.
func (s *Server) initialEvents(sel *selection) (events []cache.Event, from cache.Version, err error) {
	wanted := sel.version == 0
	if sel.SendInitialEvents != nil {
		wanted = *sel.SendInitialEvents
	}
	if !wanted && sel.version != 0 {
		return nil, sel.version, nil
	}
	entries, from, err := s.cache.List(sel.query, 0)
	switch {
	case err != nil || !wanted:
		return nil, from, err
	case sel.version.Index() > from.Index():
		return nil, 0, cache.TooNew(sel.version, from)
	}
	for _, entry := range entries {
		events = append(events, cache.Event{Type: watch.Added, Entry: entry})
	}
	return events, from, nil
}

// follow sends changes until ctx is done.
func (w *watcher) follow(ctx context.Context, position *cache.Watch) error {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	action := w.request.action()
	for {
		update, err := position.Next()
		if err == nil {
			err = w.reauthorize(ctx, update, action)
		}
		if err == nil && len(update.Events) > 0 {
			err = w.send(update.Events)
		}
		if err != nil {
			return err
		}
		select {
		case <-update.Changed:
		case <-ctx.Done():
			return w.bookmark(update.Version, nil)
		case <-ticker.C:
			// Only a denial ends the watch. The check also fails without a leader, but then there are no changes to
			// send.
			if _, err := w.server.whoAmI(ctx); isDenied(err) {
				return apierrors.NewUnauthorized(err.Error())
			}
			if err := w.bookmark(update.Version, nil); err != nil {
				return err
			}
		}
	}
}

// reauthorize repeats the authorization if a user has changed, or if a new namespace may be in the caller's scope. It
// always checks the action of a pod.
func (w *watcher) reauthorize(ctx context.Context, update cache.Update, action *kubepb.Action) (err error) {
	w.server.cache.Read(func(state cache.Snapshot) { err = w.request.checkRevocation(state, action) })
	if err != nil {
		return err
	}
	namespaces := w.request.resource.Plural == kinds.Namespaces && w.visible != nil && len(update.Events) > 0
	if update.UserChanges == w.userChanges && !namespaces {
		return nil
	}
	visible, err := w.server.authorize(ctx, w.request)
	for _, event := range update.Events {
		// Keep a deleted namespace visible, so that the client gets its event. The leader no longer lists the
		// namespace, but the client has already seen it.
		if _, name := event.Entry.Name(); visible != nil && w.visible[name] {
			visible[name] = true
		}
	}
	w.visible, w.userChanges = visible, update.UserChanges
	return err
}

func (w *watcher) send(events []cache.Event) error {
	for _, e := range events {
		if w.visible.hides(e.Entry) {
			continue
		}
		if err := w.event(e.Type, func() error { return w.out.addOne(e.Entry) }); err != nil {
			return err
		}
	}
	return w.flush()
}

func (w *watcher) bookmark(version cache.Version, annotations map[string]string) error {
	if !w.bookmarks {
		return nil
	}
	if err := w.event(watch.Bookmark, func() error { return w.out.addBookmark(version, annotations) }); err != nil {
		return err
	}
	return w.flush()
}

func (w *watcher) event(kind watch.EventType, addObject func() error) error {
	w.out.add(`{"type":"` + string(kind) + `","object":`)
	if err := addObject(); err != nil {
		return err
	}
	if w.out.add("}\n"); len(w.out.buf) >= flushBytes {
		return w.flush()
	}
	return nil
}

// flush fails if the client does not read, which ends the watch.
func (w *watcher) flush() error {
	conn := http.NewResponseController(w.request.w)
	_ = conn.SetWriteDeadline(time.Now().Add(requestTimeout))
	defer conn.SetWriteDeadline(time.Time{}) //nolint:errcheck // fails only on a closed connection
	if err := w.out.flush(w.request.w); err != nil {
		return err
	}
	w.out.buf = nil // free the buffer, because most watches are idle
	return conn.Flush()
}
