package volumes

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/worker/volumes/internal/capture"
	"github.com/muster/muster/worker/volumes/internal/mirror"
)

// yieldTimeout limits how long a writer waits for a reader that it has canceled. restic is killed long before, so a reader
// that still has not returned can store nothing.
const yieldTimeout = 30 * time.Second

// errHasWriter is returned for volumes that must be read from a staging copy.
var errHasWriter = errors.New("the volume has a writer")

// reader is a backup or a standby round that reads volumes in place. The store's mutex guards it.
type reader struct {
	names    []string
	cancel   context.CancelCauseFunc
	canceled time.Time
}

// readInPlace calls f with a capture that consists of the volumes themselves. It returns errHasWriter if they have a
// writer, or if one has canceled the call.
func (s *Store) readInPlace(ctx context.Context, names []string, f func(context.Context, *capture.Capture) error) error {
	if _, err := s.statCapturable(names); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r := &reader{names: names, cancel: cancel}
	if !s.addReader(r) {
		return errHasWriter
	}
	defer s.removeReader(r)
	c := capture.New()
	c.At = time.Now()
	for _, name := range names {
		c.Copies[name] = &mirror.Mirror{Target: s.named(name).data()}
	}
	if err := f(ctx, c); !errors.Is(context.Cause(ctx), errHasWriter) {
		return err
	}
	return errHasWriter
}

// sendInPlace is readInPlace for a standby round, and reports whether it has called f. A frequent job could interrupt
// every round, so an interruption creates an empty staging copy, and later rounds use that as long as it fits.
func (s *Store) sendInPlace(ctx context.Context, names []string, f func(context.Context, *capture.Capture) error) (started bool, _ error) {
	staging := s.captureDir(names[0], forBackup)
	if exists(staging) {
		return false, errHasWriter
	}
	err := s.readInPlace(ctx, names, func(ctx context.Context, c *capture.Capture) error {
		started = true
		return f(ctx, c)
	})
	if started && errors.Is(err, errHasWriter) {
		_ = os.MkdirAll(staging, 0o700) // on failure, the next round is in place again
	}
	return started, err
}

// addReader records a reader, unless one of its volumes has a writer.
func (s *Store) addReader(r *reader) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(r.names, s.hasWriter) {
		return false
	}
	s.readers = append(s.readers, r)
	return true
}

func (s *Store) removeReader(r *reader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers = slices.DeleteFunc(s.readers, func(other *reader) bool { return other == r })
}

// hasWriter reports whether a running user can write to a volume, or a task that has not started yet has mounted it. The
// store must be locked.
func (s *Store) hasWriter(name string) bool {
	for _, u := range s.Users.byID {
		if u.running && u.Volumes[name] {
			return true
		}
	}
	tasks, _ := s.Tasks() // unreadable claims are ignored
	return s.claimedBy(slices.DeleteFunc(tasks, func(taskID string) bool { return id.IsStandalone(taskID) || s.Users.byID[taskID] != nil }))[name]
}

// cancelReaders cancels the readers of volumes. It returns the reason why a writer must wait for them, or "". The store
// must be locked.
func (s *Store) cancelReaders(names ...string) (reason string) {
	for _, r := range s.readers {
		i := slices.IndexFunc(names, func(name string) bool { return slices.Contains(r.names, name) })
		if i < 0 {
			continue
		}
		if r.canceled.IsZero() {
			r.canceled = time.Now()
			r.cancel(errHasWriter)
		}
		if time.Since(r.canceled) < yieldTimeout {
			reason = "a backup or standby round of volume " + names[i] + " is being interrupted"
		}
	}
	return reason
}

// stopReaders cancels the readers of a volume, and waits for them.
func (s *Store) stopReaders(ctx context.Context, name string) error {
	for {
		s.mu.Lock()
		reason := s.cancelReaders(name)
		s.mu.Unlock()
		if reason == "" {
			return nil
		}
		if !wait.Sleep(ctx, lockPeriod) {
			return context.Cause(ctx)
		}
	}
}

// lastChange returns the latest change time in volumes, in nanoseconds. It reveals a process on the host that writes to them.
func (s *Store) lastChange(ctx context.Context, names []string) (latest int64) {
	for _, name := range names {
		_ = filepath.WalkDir(s.named(name).data(), func(path string, _ fs.DirEntry, _ error) error { // a removal changes the parent
			var st unix.Stat_t
			if unix.Lstat(path, &st) == nil {
				latest = max(latest, st.Ctim.Nano())
			}
			return ctx.Err()
		})
	}
	return latest
}
