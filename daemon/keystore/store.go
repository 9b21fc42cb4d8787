// Package keystore stores a node's keys on disk: the data key that seals (encrypts) its state, and its TLS key. With
// autolock, the cluster's unlock key protects both. See DESIGN.md.
package keystore

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/seal"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/unlockkey"
)

const (
	fileName = "data.key"
	// identityHeader is the first line of a sealed credentials file.
	identityHeader = "muster sealed identity 1\n"
)

// Store is the directory of a node's keys. It is safe for concurrent use.
type Store struct {
	// Keys mirrors the data keys on disk. Only the Store sets them.
	Keys seal.Keyring

	dir string

	mu   sync.Mutex // held while files are written
	file keyFile
}

// New returns the store in dir. Call Load or Create next.
func New(dir string) *Store { return &Store{dir: dir} }

func (s *Store) path() string { return filepath.Join(s.dir, fileName) }

// parseUnlockKey parses an unlock key. It returns nil for an empty string.
func parseUnlockKey(unlockKey string) (lock *seal.Key, err error) {
	if unlockKey != "" {
		secret, err := unlockkey.Parse(unlockKey)
		if err != nil {
			return nil, err
		}
		lock = seal.KeyOf(secret)
	}
	return lock, nil
}

// Create generates the data key for a node without state. The key is locked unless unlockKey is
// empty.
func (s *Store) Create(unlockKey string) error {
	lock, err := parseUnlockKey(unlockKey)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.save(keyFile{current: seal.NewKey(), lock: lock})
}

// save writes the key file. A key is used only once it is on disk.
func (s *Store) save(f keyFile) error {
	data, err := f.marshal()
	if err = errors.Join(err, os.MkdirAll(s.dir, 0o700)); err == nil {
		err = atomicfile.Write(s.path(), data)
	}
	if err != nil {
		return fmt.Errorf("save the data key: %w", err)
	}
	s.use(f)
	return nil
}

func (s *Store) use(f keyFile) {
	s.file = f
	s.Keys.Set(f.current, f.earlier...)
}

// Load reads the data keys, if the node has any, and returns its credentials. NotFound means that
// it has no credentials. If the keys are locked, the error is [call.ErrLocked] for an empty
// unlockKey and InvalidArgument for a wrong one. A DataLoss error names the corrupt file.
func (s *Store) Load(unlockKey string) (*mtls.Credentials, error) {
	lock, err := parseUnlockKey(unlockKey)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return mtls.LoadWith(s.dir, func(identity []byte) ([]byte, error) {
		if err := s.loadKeys(lock); err != nil {
			return nil, err
		}
		return s.openIdentity(identity)
	})
}

func (s *Store) loadKeys(lock *seal.Key) error {
	data, err := os.ReadFile(s.path())
	if errors.Is(err, fs.ErrNotExist) {
		// This is not an error yet, because state format 1 has no key file. In later formats, the missing key causes an
		// error when the sealed files are opened.
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the data key: %w", err)
	}
	f, err := parseKeyFile(data, lock)
	if call.IsLocked(err) || errors.Is(err, errWrongKey) {
		return err
	}
	if err != nil {
		return s.lostKeyError(fmt.Sprintf("the data key %s is damaged (%v)", s.path(), err))
	}
	s.use(f)
	return nil
}

// Explain adds the cause and the remedy to err if err is due to a missing key file.
func (s *Store) Explain(err error) error {
	if errors.Is(err, seal.ErrUnknownKey) && s.Keys.Current() == nil {
		return s.lostKeyError("the data key " + s.path() + " is missing, and this node's state is encrypted with it")
	}
	return err
}

func (s *Store) lostKeyError(cause string) error {
	return errdefs.ErrDataLoss.WithMessage(fmt.Sprintf(
		"%s: restore a copy of the file, or delete %s and member.json next to it, which discards this node's state, and join again or restore a backup",
		cause, s.dir))
}

func (s *Store) openIdentity(data []byte) ([]byte, error) {
	record, sealed := bytes.CutPrefix(data, []byte(identityHeader))
	if !sealed {
		return data, nil
	}
	data, _, err := s.Keys.Open(identityHeader, record)
	if err != nil && s.file.current != nil {
		return nil, s.lostKeyError(fmt.Sprintf("the node identity in %s is damaged (%v)", s.dir, err))
	}
	return data, s.Explain(err)
}

// SaveCredentials writes the node's credentials, sealed if the data key is locked.
func (s *Store) SaveCredentials(c *mtls.Credentials) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saveCredentials(c, s.file.lock != nil)
}

func (s *Store) saveCredentials(c *mtls.Credentials, sealed bool) error {
	if !sealed {
		return c.Save(s.dir)
	}
	return c.SaveWith(s.dir, func(data []byte) []byte {
		return append([]byte(identityHeader), s.file.current.Seal(identityHeader, data)...)
	})
}

// Remove deletes the credentials, and then the data key.
func (s *Store) Remove() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := mtls.Remove(s.dir); err != nil {
		return err
	}
	s.use(keyFile{})
	return errors.Join(os.RemoveAll(s.path()), atomicfile.RemoveDrafts(s.dir))
}
