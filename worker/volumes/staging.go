package volumes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/volume/policy/snapshothook"
	"github.com/muster/muster/worker/volumes/internal/capture"
)

// capturesDir has a directory for each volume with snapshots or staging copies. They are outside the volume's own
// directory, so that they survive a restore and do not count towards its size limit.
const capturesDir = ".captures"

// stagingTimeout is how long a standby round waits for a backup. It is less than the delay that makes a standby stale.
const stagingTimeout = 15 * time.Second

const stagingRemedy = "free space, put the state directory on XFS or Btrfs or a larger disk, move the volume, " +
	"stop its writers during the backup, or back up only a dump that a " + snapshothook.PreLabel + " hook writes to another volume"

func (s *Store) captureDir(name string, p purpose) string {
	return filepath.Join(s.dir, capturesDir, name, string(p))
}

// capture refreshes the staging copies that volumes have for a purpose. It waits for the release of an earlier capture.
// The copies are not synced: after a restart of the daemon, all their files are compared again.
func (s *Store) capture(ctx context.Context, names []string, p purpose, maxPause time.Duration) (*capture.Capture, error) {
	if _, err := s.statCapturable(names); err != nil {
		return nil, err
	}
	unlock, err := s.lock(ctx, names, p)
	if err != nil {
		return nil, err
	}
	return s.refresh(ctx, names, p, maxPause, unlock)
}

// captureForRound captures volumes for a standby round. An upload can occupy their staging copies for hours, so the round
// then uses second copies, if they fit.
func (s *Store) captureForRound(ctx context.Context, names []string, maxPause time.Duration) (*capture.Capture, error) {
	timeout := stagingTimeout
	if exists(s.captureDir(names[0], forStandby)) {
		timeout = 0
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if unlock, err := s.lock(waiting, names, forBackup); err == nil {
		for _, name := range names {
			_ = s.dropStaging(name, forStandby) // the next round tries again
		}
		return s.refresh(ctx, names, forBackup, maxPause, unlock)
	}
	if c, err := s.capture(ctx, names, forStandby, maxPause); !errors.Is(err, unix.ENOSPC) {
		return c, err
	}
	return s.capture(ctx, names, forBackup, maxPause)
}

// refresh implements capture for locked staging copies.
func (s *Store) refresh(ctx context.Context, names []string, p purpose, maxPause time.Duration, unlock func()) (*capture.Capture, error) {
	c := capture.New()
	s.mu.Lock()
	for _, name := range names {
		key := captureKey{name, p}
		if s.staging[key] == nil {
			s.staging[key] = s.newMirror(s.named(name), directory(s.captureDir(name, p)))
			if p == forBackup { // a round can do without its second copy
				s.staging[key].CheckSpace = s.stagingSpace()
			}
		}
		c.Copies[name] = s.staging[key]
	}
	s.mu.Unlock()
	err := s.take(ctx, c, maxPause)
	c.Release = func() {
		unlock()
		for _, name := range names {
			if errors.Is(err, unix.ENOSPC) || !exists(s.named(name).specFile()) {
				_ = s.dropStaging(name, p) // on failure, the copy is dropped with its policy
			}
		}
	}
	if err == nil {
		return c, nil
	}
	c.Release()
	if errors.Is(err, unix.ENOSPC) {
		return nil, fmt.Errorf("no space for a staging copy: %w; %s", err, stagingRemedy)
	}
	return nil, err
}

// staged returns the volumes that have a directory for a purpose, sorted.
func (s *Store) staged(p purpose) (names []string) {
	dirs, _ := readDir(filepath.Join(s.dir, capturesDir)) // an unreadable directory fails the next capture
	for _, d := range dirs {
		if exists(s.captureDir(d.Name(), p)) {
			names = append(names, d.Name())
		}
	}
	return names
}

// dropStaging deletes a staging copy, unless it is in use.
func (s *Store) dropStaging(name string, p purpose) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropCaptures(name, p)
}

// dropCaptures deletes the captures of a volume, except for staging copies in use. The store must be locked.
func (s *Store) dropCaptures(name string, purposes ...purpose) error {
	for _, p := range purposes {
		key, dir := captureKey{name, p}, s.captureDir(name, p)
		if p != forSnapshot && s.locked[key] || !exists(dir) {
			continue
		}
		delete(s.staging, key)
		if err := s.trash(dir); err != nil {
			return err
		}
		_ = os.Remove(filepath.Dir(dir)) // fails if there are other captures
	}
	return nil
}

// trash durably hides a directory, and deletes it in the background.
func (s *Store) trash(dir string) error {
	// Create no directory, because a removal must work on a full disk.
	if err := os.Rename(dir, filepath.Join(s.dir, goneDir+rand.Text())); err != nil {
		return err
	}
	go s.sweep()
	return syncPath(filepath.Dir(dir))
}
