package storage

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/seal"
)

// The layout of raft.FileSnapshotStore: a directory for each snapshot, named by its id.
const (
	snapshotsDir = "snapshots"
	stateFile    = "state.bin"
	draftSuffix  = ".tmp"
)

// Snapshots is a raft.SnapshotStore. The sealed content of a snapshot is bound to the metadata in its meta.json. The
// seal therefore protects both the content and the metadata, and replaces raft's checksum.
type Snapshots struct {
	files *raft.FileSnapshotStore
	dir   string
	keys  *seal.Keyring

	mu      sync.Mutex // held while snapshots are removed or resealed
	retain  int
	writing int // open sinks
}

// OpenSnapshots opens the snapshots of a raft directory that no other process uses. All snapshots are kept until
// [Snapshots.Retain] is called. OpenSnapshots returns DataLoss if there are snapshots but none of them has readable
// metadata, because raft would skip them and start with an empty state.
func OpenSnapshots(dir string, keys *seal.Keyring, log hclog.Logger) (*Snapshots, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, math.MaxInt, log)
	if err != nil {
		return nil, err
	}
	s := &Snapshots{files: files, dir: filepath.Join(dir, snapshotsDir), keys: keys, retain: math.MaxInt}
	metas, unlisted, err := s.scan()
	for _, name := range unlisted {
		if strings.HasSuffix(name, draftSuffix) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, name)))
		} else if len(metas) == 0 {
			return nil, errNoMeta(name)
		}
	}
	return s, err
}

// scan returns the snapshots, newest first, and the names of the other directories.
func (s *Snapshots) scan() (metas []*raft.SnapshotMeta, unlisted []string, err error) {
	if metas, err = s.files.List(); err != nil {
		return nil, nil, err
	}
	entries, err := os.ReadDir(s.dir)
	dirs := make(map[string]bool)
	for _, e := range entries {
		if dirs[e.Name()] = e.IsDir(); e.IsDir() && find(metas, e.Name()) == nil {
			unlisted = append(unlisted, e.Name())
		}
	}
	// IDs become paths, so corrupt IDs must be filtered out.
	return slices.DeleteFunc(metas, func(m *raft.SnapshotMeta) bool { return !dirs[m.ID] }), unlisted, err
}

func find(metas []*raft.SnapshotMeta, id string) *raft.SnapshotMeta {
	if i := slices.IndexFunc(metas, func(m *raft.SnapshotMeta) bool { return m.ID == id }); i >= 0 {
		return metas[i]
	}
	return nil
}

// sealContext encodes the metadata that a snapshot's seal is bound to. It is part of the on-disk format.
func sealContext(m *raft.SnapshotMeta) string {
	p := fmt.Appendf(nil, "snapshot %d %d %d %d", m.Version, m.Index, m.Term, m.ConfigurationIndex)
	for _, s := range m.Configuration.Servers {
		p = fmt.Appendf(p, " %d %x %x", s.Suffrage, s.ID, s.Address)
	}
	return string(p)
}

// List implements raft.SnapshotStore. The reported sizes only approximate the content sizes.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	metas, _, err := s.scan()
	return metas, err
}

// Open implements raft.SnapshotStore. The reported size is the size of the unsealed content, because a leader sends
// that content to a follower.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	metas, err := s.List()
	meta := find(metas, id)
	if meta == nil {
		return nil, nil, errors.Join(err, fmt.Errorf("there is no snapshot %s", id))
	}
	content, _, err := s.open(meta)
	return meta, content, err
}

// open returns a snapshot's content and key, and corrects meta.Size.
func (s *Snapshots) open(meta *raft.SnapshotMeta) (io.ReadCloser, *seal.Key, error) {
	f, err := os.Open(filepath.Join(s.dir, meta.ID, stateFile))
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	content, key, err := s.keys.OpenStream(sealContext(meta), f, info.Size())
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	if key == nil { // clear text has only raft's checksum
		_, checked, err := s.files.Open(meta.ID)
		return checked, nil, errors.Join(err, f.Close())
	}
	meta.Size = content.Size()
	return struct {
		io.Reader
		io.Closer
	}{content, f}, key, nil
}

// Retain keeps only the n newest snapshots from now on; n is at least 1. Excess snapshots are
// removed when the next snapshot is complete.
func (s *Snapshots) Retain(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retain = n
}

// reap removes the snapshots beyond the retention limit.
func (s *Snapshots) reap() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	metas, err := s.List()
	for _, m := range metas[min(s.retain, len(metas)):] {
		err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, m.ID)))
	}
	return err
}

// Reseal seals each snapshot with the current key. It removes unreadable snapshots other than the
// newest. It fails while a snapshot is being written, and the caller should retry.
func (s *Snapshots) Reseal() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writing > 0 {
		return errors.New("a snapshot is being written")
	}
	metas, obsolete, err := s.scan()
	if err != nil {
		return err
	}
	for i, m := range metas {
		if i > 0 && s.verify(m) != nil {
			obsolete = append(obsolete, m.ID)
		} else if err := s.reseal(m); err != nil {
			return fmt.Errorf("reseal snapshot %s: %w", m.ID, err)
		}
	}
	for _, name := range obsolete {
		err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, name)))
	}
	return err
}

// verify reads an entire snapshot to check its integrity.
func (s *Snapshots) verify(meta *raft.SnapshotMeta) error {
	content, _, err := s.open(meta)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, content)
	return errors.Join(err, content.Close())
}

func (s *Snapshots) reseal(meta *raft.SnapshotMeta) error {
	content, key, err := s.open(meta)
	if err != nil {
		return err
	}
	defer content.Close()
	dir := filepath.Join(s.dir, meta.ID)
	if err := atomicfile.RemoveDrafts(dir); err != nil {
		return err
	}
	if key.Equal(s.keys.Current()) {
		return atomicfile.SyncDir(dir) // in case an earlier sync failed
	}
	return atomicfile.WriteFunc(filepath.Join(dir, stateFile), func(file io.Writer) error {
		w, err := s.keys.Current().SealStream(sealContext(meta), file)
		if err != nil {
			return err
		}
		_, err = io.Copy(w, content)
		return errors.Join(err, w.Close())
	})
}
