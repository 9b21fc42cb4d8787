package tasklog

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/wait"
)

// notifier notifies readers of changes in the directories that they follow. All readers share one
// inotify instance, because instances per user are limited and readers follow hundreds of tasks.
// The zero value is ready to use.
type notifier struct {
	mu    sync.Mutex
	watch *watch                  // nil while there are no subscriptions
	of    map[int][]*subscription // by inotify watch descriptor
}

// subscription is one reader's interest in a directory.
type subscription struct {
	notifier *notifier
	wd       int
	changed  wait.Signal
}

// followEvents is the set of events that wake readers: a file is created or modified, or the directory
// is deleted.
const followEvents = unix.IN_MODIFY | unix.IN_CREATE | unix.IN_DELETE_SELF

// subscribe watches a directory until the subscription is closed. It returns ENOENT if the
// directory does not exist.
func (n *notifier) subscribe(dir string) (*subscription, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.watch == nil {
		w, err := newWatch()
		if err != nil {
			return nil, err
		}
		n.watch, n.of = w, make(map[int][]*subscription)
		go n.run(w) // ends with the last subscription
	}
	wd, err := n.watch.add(dir, followEvents)
	if err != nil {
		return nil, errors.Join(err, n.closeIfIdle())
	}
	s := &subscription{notifier: n, wd: wd, changed: wait.NewSignal()}
	n.of[wd] = append(n.of[wd], s)
	return s, nil
}

// run notifies subscriptions until w is closed.
func (n *notifier) run(w *watch) {
	buf := make([]byte, 8<<10)
	for {
		size, err := w.file.Read(buf)
		if err != nil {
			return
		}
		for _, c := range parseChanges(buf[:size]) {
			n.wakeAffected(w, c)
		}
	}
}

// wakeAffected wakes the subscriptions affected by a change, or all of them if events were lost.
func (n *notifier) wakeAffected(w *watch, c change) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.watch != w {
		return
	}
	concerned := n.of[c.wd]
	if c.mask&unix.IN_Q_OVERFLOW != 0 {
		concerned = slices.Concat(slices.Collect(maps.Values(n.of))...)
	}
	for _, s := range concerned {
		s.changed.Notify()
	}
}

// closeIfIdle closes the inotify instance if there are no subscriptions.
func (n *notifier) closeIfIdle() error {
	if len(n.of) > 0 {
		return nil
	}
	w := n.watch
	n.watch = nil
	return w.close()
}

// wait blocks until something has happened or ctx is done.
func (s *subscription) wait(ctx context.Context) {
	select {
	case <-s.changed:
	case <-ctx.Done():
	}
}

func (s *subscription) close() error {
	n := s.notifier
	n.mu.Lock()
	defer n.mu.Unlock()
	others := slices.DeleteFunc(n.of[s.wd], func(o *subscription) bool { return o == s })
	if len(others) > 0 {
		n.of[s.wd] = others
		return nil
	}
	delete(n.of, s.wd)
	_, _ = unix.InotifyRmWatch(n.watch.fd, uint32(s.wd)) // already gone if the directory was deleted
	return n.closeIfIdle()
}
