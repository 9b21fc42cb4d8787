package tasklog

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// dirCheckPeriod is how often the logger checks whether the pipe directory was replaced. Polling is needed, because a
// replacement does not always generate an inotify event.
const dirCheckPeriod = 5 * time.Second

// follow watches the current pipe directory, creating it if necessary, and opens the pipes in it. Open pipes stay open,
// because tasks keep writing to a pipe even after it is unlinked.
func (l *logger) follow() error {
	path := PipeDir(l.cfg.RunDir)
	if err := os.MkdirAll(path, 0o711); err != nil {
		return fmt.Errorf("create pipe directory: %w", err)
	}
	dir, err := os.Stat(path) // stat before watching, so that the next check detects a replacement in between
	if err != nil {
		return fmt.Errorf("stat pipe directory: %w", err)
	}
	w, err := newWatch()
	if err != nil {
		return err
	}
	if _, err = w.add(path, unix.IN_MOVED_TO|unix.IN_DELETE); err == nil {
		err = l.poll(w.fd)
	}
	if err != nil {
		return errors.Join(err, w.close())
	}
	if l.watch != nil {
		_ = l.watch.close()
	}
	l.watch, l.dir = w, dir
	return l.scan()
}

// checkPipeDir switches to a new pipe directory if the old one was replaced, such as after the run
// directory was emptied.
func (l *logger) checkPipeDir() {
	now, err := os.Stat(PipeDir(l.cfg.RunDir))
	if err == nil && os.SameFile(now, l.dir) {
		return
	}
	l.cfg.Log.Warn("the pipe directory was removed: watching a new one")
	if err := l.follow(); err != nil {
		l.cfg.Log.Error("cannot capture logs of new tasks: will retry", "err", err)
	}
}

// changed handles the inotify events of the pipe directory.
func (l *logger) changed() error {
	changes, err := l.watch.read()
	if err != nil {
		return err
	}
	for _, c := range changes {
		switch {
		case c.mask&unix.IN_Q_OVERFLOW != 0:
			if err := l.scan(); err != nil {
				return err
			}
		case c.mask&unix.IN_IGNORED != 0:
			l.checkPipeDir()
		case c.mask&unix.IN_MOVED_TO != 0:
			l.take(c.name)
		case c.mask&unix.IN_DELETE != 0:
			l.removed(c.name)
		}
	}
	return nil
}

// minTimeout returns the shorter of ms and d as an epoll timeout in milliseconds. An ms of -1 means no
// timeout.
func minTimeout(ms int, d time.Duration) int {
	other := max(0, int(d.Milliseconds())+1)
	if ms < 0 {
		return other
	}
	return min(ms, other)
}
