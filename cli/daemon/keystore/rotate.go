package keystore

import (
	"cmp"
	"errors"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/seal"
)

// Policy is how the cluster wants a node's disk to be protected.
type Policy struct {
	// Seal has a node that is not sealed yet seal its state. None ever goes back.
	Seal bool
	// UnlockKey locks the keys; empty for none.
	UnlockKey string
	// Version is that of the cluster's secrets that UnlockKey is from. An older one than
	// before is ignored: a manager sees all past keys again while it replays its log. It
	// is 0 on a worker, which forgets the version: a cluster that was restored from a
	// backup may promote it with an older one.
	Version uint64
}

// Resealer is an open file, or several, sealed with a Store's Keys.
type Resealer interface {
	// Reseal seals it with the current key, and leaves nothing that another key opens.
	Reseal() error
}

// Apply brings the disk in line with p. files must be all that the data key seals.
// Whenever the unlock key changes, so does the data key. After a failure or a crash at any
// step everything can still be read, and the next call goes on.
func (s *Store) Apply(p Policy, files ...Resealer) error {
	lock, err := lockOf(p.UnlockKey)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	stale := p.Version != 0 && p.Version < s.file.version
	if stale || s.file.current == nil && !p.Seal {
		return nil
	}
	if next := s.file.begin(lock, p.Version); next.current != s.file.current || p.Version != s.file.version {
		if err := s.save(next); err != nil {
			return err
		}
	}
	if len(s.file.earlier) == 0 {
		return nil
	}
	errs := []error{s.resealCredentials(lock != nil), atomicfile.RemoveDrafts(s.dir)}
	for _, f := range files {
		errs = append(errs, f.Reseal())
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return s.save(keyFile{current: s.file.current, lock: lock, version: p.Version})
}

// begin returns the key file for the time that files are resealed. A new lock is put on at
// once. An old one stays on, so that no key that it has protected is ever written in clear.
func (f keyFile) begin(lock *seal.Key, version uint64) keyFile {
	f.version = version
	unchanged := f.current != nil && f.lock.Equal(lock)
	underWay := lock == nil && len(f.earlier) > 0
	if unchanged || underWay {
		return f
	}
	return keyFile{
		current: seal.NewKey(), earlier: append([]*seal.Key{f.current}, f.earlier...),
		lock: cmp.Or(lock, f.lock), version: version,
	}
}

func (s *Store) resealCredentials(sealed bool) error {
	c, err := mtls.LoadWith(s.dir, s.openIdentity)
	if errdefs.IsNotFound(err) {
		return nil // a node that joins saves them last
	}
	if err != nil {
		return err
	}
	return s.saveCredentials(c, sealed)
}

// Locked reports whether the next start needs an unlock key.
func (s *Store) Locked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.file.lock != nil
}
