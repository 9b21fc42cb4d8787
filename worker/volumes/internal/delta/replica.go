package delta

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/muster/muster/internal/volume/archive"
)

// The entries of a replica's directory. The directory of a round is named partialDir while it is received, then after its
// version, and committedDir while it is applied. It contains a manifestFile, a journalFile, and either an addedDir or an
// objectsDir that replaces the replica's.
const (
	manifestFile = "manifest"
	objectsDir   = "objects"
	damagedFile  = "damaged" // present after a failed verification, until a round replaces everything
	partialDir   = "partial"
	committedDir = "committed"
	journalFile  = "journal"
	addedDir     = "added"
)

// Replica stores one version of a tree. Calls for the same directory must be serialized. Each method first completes a
// commit that was interrupted.
type Replica struct {
	// Dir is created on demand.
	Dir string
	// Sync flushes the file system that contains a directory.
	Sync func(dir string) error
	// CheckSpace is optional. It can fail a round before the given number of bytes is written.
	CheckSpace func(bytes int64) error
}

func (r Replica) path(name string) string { return filepath.Join(r.Dir, name) }

// HasContent reports whether a round was ever committed. It changes nothing, so it needs no serialization.
func (r Replica) HasContent() bool {
	return exists(r.path(manifestFile)) || exists(r.path(committedDir))
}

// Base returns the argument for the next [Source.Send]. It is empty if the replica is empty or damaged.
func (r Replica) Base() (string, error) {
	version, err := r.version()
	if exists(r.path(damagedFile)) {
		return "", err
	}
	return version, err
}

func (r Replica) version() (string, error) {
	if err := r.finishCommit(); err != nil {
		return "", err
	}
	m, err := openManifest(r.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return m.version, m.Close()
}

// Commit atomically replaces the content with the round that [Replica.Receive] returned the version for. It does nothing
// if the replica already has that version.
func (r Replica) Commit(version string) error {
	if current, err := r.version(); err != nil || current == version {
		return err
	}
	if !isVersion(version) || !exists(r.path(version)) {
		return fmt.Errorf("the copy in %s has no version %q: %w", r.Dir, version, fs.ErrNotExist)
	}
	if err := rename(r.path(version), r.path(committedDir)); err != nil {
		return err
	}
	return r.finishCommit()
}

func (r Replica) finishCommit() error {
	round := r.path(committedDir)
	manifest := filepath.Join(round, manifestFile)
	if _, err := os.Lstat(manifest); errors.Is(err, fs.ErrNotExist) {
		return os.RemoveAll(round)
	}
	if err := replay(filepath.Join(round, journalFile), r.path(objectsDir)); err != nil {
		return err
	}
	if err := r.moveObjects(round); err != nil {
		return err
	}
	if err := os.RemoveAll(r.path(damagedFile)); err != nil {
		return err
	}
	if err := r.Sync(r.Dir); err != nil {
		return err
	}
	if err := rename(manifest, r.path(manifestFile)); err != nil {
		return err
	}
	return os.RemoveAll(round)
}

func (r Replica) moveObjects(round string) error {
	objects, added := r.path(objectsDir), filepath.Join(round, addedDir)
	if all := filepath.Join(round, objectsDir); exists(all) {
		if err := os.RemoveAll(objects); err != nil {
			return err
		}
		return os.Rename(all, objects)
	}
	return eachName(added, func(name string) error { return os.Rename(filepath.Join(added, name), filepath.Join(objects, name)) })
}

// Checkout creates the tree in dir, which must be empty and on the same file system. It calls prepare for the content of
// each file, and then hard-links that content. Either the tree or the replica must therefore be removed before the other
// one changes. The caller syncs dir.
func (r Replica) Checkout(ctx context.Context, dir string, prepare func(path string) error) error {
	if err := r.finishCommit(); err != nil {
		return err
	}
	if exists(r.path(damagedFile)) {
		return fmt.Errorf("%w: to use it anyway, remove %s", errMismatch, r.path(damagedFile))
	}
	m, err := openManifest(r.Dir)
	if err != nil {
		return err
	}
	defer m.Close()
	objects := r.path(objectsDir)
	return archive.Assemble(ctx, dir, objects, func() (*tar.Header, string, error) {
		e, err := m.next()
		if err != nil || e.object == 0 {
			return e.Header, "", err
		}
		return e.Header, e.object.name(), prepare(e.object.in(objects))
	})
}
