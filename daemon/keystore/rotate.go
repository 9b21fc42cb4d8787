package keystore

import (
	"cmp"
	"errors"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/seal"
)

// Policy is the cluster's desired protection for a node's disk.
type Policy struct {
	// Seal makes the node seal (encrypt) its state if the state is still in cleartext. Sealing is never undone.
	Seal bool
	// UnlockKey locks the keys; empty for none.
	UnlockKey string
	// Version is the version of the cluster secrets that contain UnlockKey. A policy with a lower version than the
	// previous policy is ignored, because a manager sees all past keys again while it replays its log. On a worker,
	// Version is 0, which resets the stored version. The reset is needed because a restore from a backup lowers the
	// cluster's version. Without the reset, a worker that is promoted after the restore would ignore the policy.
	Version uint64
}

// Resealer is one or more open files that are sealed with a Store's Keys.
type Resealer interface {
	// Reseal seals the files with the current key and leaves nothing that another key can decrypt.
	Reseal() error
}

// Apply reconciles the disk with p. files must include everything sealed with the data key. The
// data key is rotated whenever the unlock key changes. After a failure or crash at any step, all
// data is still readable and the next call resumes the work.
func (s *Store) Apply(p Policy, files ...Resealer) error {
	lock, err := parseUnlockKey(p.UnlockKey)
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

// begin returns the key file to use while files are being resealed. A new unlock key takes effect immediately. If the
// unlock key is being removed, the file stays locked during resealing. Otherwise the old data keys, which the unlock
// key protected, would be written in cleartext.
func (f keyFile) begin(lock *seal.Key, version uint64) keyFile {
	f.version = version
	unchanged := f.current != nil && f.lock.Equal(lock)
	inProgress := lock == nil && len(f.earlier) > 0
	if unchanged || inProgress {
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
		return nil // nothing to reseal: the node is joining and has not saved its credentials yet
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
