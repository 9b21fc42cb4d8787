package legacy

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/atomicfile"
)

// Names in the state directory.
const (
	// lockName is the old daemon's lock file. A migration replaces it with a directory, so that an old
	// daemon fails before it reads any state.
	lockName = "daemon.lock"
	// backupName is the directory that keeps the original files. stagingName is the directory in which the converted
	// files are written.
	backupName, stagingName = release, release + ".tmp"
)

// part is a subdirectory of the state directory whose encoding has changed.
type part struct {
	name string
	read func(dir string) (write func(dir string) error, err error)
}

func parts() []part { return []part{{"raft", readRaft}, {"worker", readWorker}} }

// Migrate converts a state directory of the old release, and keeps the original files in a
// subdirectory. For any other state directory it only makes a few stat calls. It can be interrupted at
// any point and called again. If the directory is damaged, nothing is changed. The caller must hold the
// directory's lock.
func Migrate(stateDir, runDir string, log *slog.Logger) error {
	return migration{dir: stateDir, rename: renameDurably, log: log}.run(runDir)
}

type migration struct {
	dir    string
	rename func(from, to string) error
	log    *slog.Logger
}

func (m migration) path(names ...string) string {
	return filepath.Join(m.dir, filepath.Join(names...))
}

func (m migration) run(runDir string) error {
	if err := checkStopped(m.path(lockName)); err != nil {
		return err
	}
	if err := m.resume(); err != nil {
		return fmt.Errorf("resume the migration of %s from release %s: %w", m.dir, release, err)
	}
	// Only a node without a data key can be from the old release, because every node has a data key from state format 2
	// on.
	if exists(m.path("identity", "node.pem")) && !exists(m.path("identity", "data.key")) {
		if err := m.convert(); err != nil {
			return err
		}
	}
	return adoptChildren(m.dir, runDir)
}

// checkStopped fails if an old daemon is running. The check is needed because the two releases take
// different locks, so the old daemon's lock does not keep a current daemon from starting.
func checkStopped(lock string) error {
	f, err := os.Open(lock)
	if err != nil {
		return nil // no old daemon has run here
	}
	defer f.Close()
	if errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		return fmt.Errorf("the state directory %s is in use by a daemon of release %s: stop it first: %w",
			filepath.Dir(lock), release, errdefs.ErrFailedPrecondition)
	}
	return nil
}

// resume completes an interrupted swap. If a part's original is gone, the swap had started, so the staged copy is
// complete and is moved into place.
func (m migration) resume() error {
	if !exists(m.path(stagingName)) {
		return nil
	}
	for _, p := range parts() {
		if staged := m.path(stagingName, p.name); exists(staged) && !exists(m.path(p.name)) {
			if err := m.rename(staged, m.path(p.name)); err != nil {
				return err
			}
		}
	}
	return os.RemoveAll(m.path(stagingName))
}

// convert stages all old parts, and then swaps them in one by one.
func (m migration) convert() error {
	staged, err := m.stage()
	if err != nil {
		return fmt.Errorf("cannot migrate the state directory %s from release %s, and left it unchanged: %w",
			m.dir, release, errors.Join(err, os.RemoveAll(m.path(stagingName))))
	}
	if len(staged) == 0 {
		return nil
	}
	if err := m.swap(staged); err != nil {
		return fmt.Errorf("migrate the state directory %s from release %s (the next start resumes): %w", m.dir, release, err)
	}
	m.log.Info("migrated the state directory", "from", release, "originals", m.path(backupName))
	return os.RemoveAll(m.path(stagingName))
}

// stage writes the new form of each old part, and returns their names. If stage recognizes none of the parts as old, it
// ignores read errors, and the daemon reports any damage later.
func (m migration) stage() (staged []string, err error) {
	for _, p := range parts() {
		write, readErr := p.read(m.path(p.name))
		if err = errors.Join(err, readErr); write == nil {
			continue
		}
		dir := m.path(stagingName, p.name)
		if staged = append(staged, p.name); err == nil {
			err = errors.Join(os.MkdirAll(dir, 0o700), write(dir), atomicfile.SyncDir(dir))
		}
	}
	if len(staged) == 0 {
		return nil, nil
	}
	return staged, errors.Join(err, atomicfile.SyncDir(m.path(stagingName)))
}

func (m migration) swap(names []string) error {
	if !IsMigrated(m.dir) {
		if err := errors.Join(os.RemoveAll(m.path(lockName)), os.Mkdir(m.path(lockName), 0o700)); err != nil {
			return err
		}
	}
	if err := errors.Join(os.MkdirAll(m.path(backupName), 0o700), atomicfile.SyncDir(m.dir)); err != nil {
		return err
	}
	for _, name := range names {
		backup := m.path(backupName, name)
		// Choose an unused name. A backup already exists if the operator has undone an earlier migration.
		for n := 2; exists(backup); n++ {
			backup = m.path(backupName, fmt.Sprint(name, ".", n))
		}
		if err := m.rename(m.path(name), backup); err != nil {
			return err
		}
		if err := m.rename(m.path(stagingName, name), m.path(name)); err != nil {
			return err
		}
	}
	return nil
}

// IsMigrated reports whether a state directory was written by the old release and has been converted.
func IsMigrated(stateDir string) bool {
	info, err := os.Stat(filepath.Join(stateDir, lockName))
	return err == nil && info.IsDir()
}

func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDir(filepath.Dir(to)), atomicfile.SyncDir(filepath.Dir(from)))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
