package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/errdefs"
	"golang.org/x/sync/singleflight"

	"github.com/muster/muster/internal/volume/lease/grant"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/internal/volume/scratch"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/mirror"
	"github.com/muster/muster/worker/volumes/internal/standby"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// Store manages the volumes of a node. Its methods may be called concurrently for different tasks,
// but calls for one task must be serialized.
type Store struct {
	// Kernel defaults to the host's. It may be replaced before the first call.
	Kernel Kernel
	// Fetch must be set before the first call if volumes may have secrets.
	Fetch Fetch
	// FindData may be set before the first call.
	FindData FindData
	// Freezer may be set before the first capture. Without it, writers keep running.
	Freezer Freezer
	// DiskReserve is the number of free bytes that copies of volumes must leave. 0 selects the default.
	DiskReserve int64
	// Users records the tasks and containers that use the volumes.
	Users *Users
	// Grants records the leases that the node has granted for its standbys.
	Grants *grant.Ledger
	// Containers returns the names of the standalone containers that reference a volume. It is called with the store
	// locked. Publish receives the volume events that are not recorded by a cluster. Both fields may be replaced before
	// the store is first used.
	Containers func(volume string) []string
	Publish    func(*eventspb.Event)

	dir       string
	swap      *swap.Dir
	anonymous *anonymousVolumes
	// keeper is that of the Agent. It is nil outside a cluster.
	keeper atomic.Pointer[standby.Keeper]

	devices, fills singleflight.Group // by volume; a server may take minutes to respond
	changed        wait.Signal        // signals changes to the volumes or their users
	replaced       wait.Signal        // signals that a restore may have left a snapshot

	mu     sync.Mutex                       // guards claims, and the unmounting and removal of unclaimed volumes
	orders map[string]*clusterpb.Volume     // nil outside a cluster
	listed map[string]*clusterpb.NodeVolume // the volumes with data that Held has returned, by name
	// choices mirrors choicesDir.
	choices map[string]*clusterpb.CopyChoice

	locked  map[captureKey]bool // guarded by mu, like the next three
	staging map[captureKey]*mirror.Mirror
	readers []*reader
	// unstaged has the volumes that were backed up in place, and that need a staging copy once they have a writer.
	unstaged map[string]bool

	spaceWarning error // guarded by mu

	downloads map[string]download // by volume; guarded by mu
}

// Dir returns the directory of a daemon's store.
func Dir(stateDir string) string { return filepath.Join(stateDir, "volumes") }

// New returns a store in dir, which is created on demand.
func New(dir string) *Store {
	s := &Store{
		Kernel: linux{}, Containers: func(string) []string { return nil }, Publish: func(*eventspb.Event) {},
		dir: dir, swap: swap.New(dir), changed: wait.NewSignal(), replaced: wait.NewSignal(), listed: make(map[string]*clusterpb.NodeVolume),
		locked: make(map[captureKey]bool), staging: make(map[captureKey]*mirror.Mirror), downloads: make(map[string]download),
		unstaged: make(map[string]bool), Grants: grant.OpenLedger(filepath.Join(dir, waiversFile)), choices: loadChoices(dir),
	}
	s.Users, s.anonymous = loadUsers(s), loadAnonymous(s)
	return s
}

// The store's directory has a subdirectory for each named volume. One more subdirectory contains the directories of all
// tasks. Its name is not a valid volume name, so it cannot collide with a volume. Each task has a directory per mount,
// with these entries:
const (
	tasksDir = ".tasks"
	nameFile = "name"   // the volume's name, for a named volume
	ownDir   = "volume" // the volume itself, for an anonymous volume; a link once it was written to
	imageDir = "image"  // mount point of an image
	partPath = "part"   // mount point of a volume or image subpath
)

func (s *Store) named(name string) directory { return directory(filepath.Join(s.dir, name)) }

func (s *Store) task(taskID string) string { return filepath.Join(s.dir, tasksDir, taskID) }

func (s *Store) mountDir(taskID string, n int) string {
	return filepath.Join(s.task(taskID), strconv.Itoa(n))
}

// Volume returns the host path of the volume for a task's mount number n. It creates the volume if
// necessary, and mounts it if it is backed by a device or a server. The volume stays available
// until Release.
func (s *Store) Volume(ctx context.Context, taskID string, n int, m *clusterpb.VolumeMount) (string, error) {
	return s.acquire(ctx, taskID, n, m, true)
}

// ReadOnlyVolume is like Volume, but for a read-only mount. Such a mount does not count as a use of the volume's data.
// If the call creates this node's copy of the volume, that copy is reported as never written, unless a device or a
// server backs it.
func (s *Store) ReadOnlyVolume(ctx context.Context, taskID string, n int, m *clusterpb.VolumeMount) (string, error) {
	return s.acquire(ctx, taskID, n, m, false)
}

func (s *Store) acquire(ctx context.Context, taskID string, n int, m *clusterpb.VolumeMount, writable bool) (string, error) {
	at, name := s.mountDir(taskID, n), m.GetVolume().GetName()
	if err := os.MkdirAll(at, 0o700); err != nil {
		return "", fmt.Errorf("create the container's mount directory: %w", err)
	}
	v := directory(filepath.Join(at, ownDir))
	want, standalone := m.GetVolume(), id.IsStandalone(taskID)
	if name != "" && scratch.IsTask(taskID) {
		private, err := s.scratchCopy(taskID, name)
		if err != nil {
			return "", err
		}
		v, name, want = private, "", &clusterpb.VolumeSpec{Labels: want.GetLabels()}
	}
	if name != "" {
		v = s.named(name)
		if err := s.claim(at, name, writable, standalone); err != nil {
			return "", err
		}
	}
	if name != "" && writable { // the caller may fill the volume or change its group before a process starts
		if err := s.stopReaders(ctx, name); err != nil {
			return "", err
		}
	}
	if name != "" && standalone {
		if !exists(v.specFile()) { // it was removed while the container was being created
			if _, err := (Local{s}).Ensure(ctx, want); err != nil {
				return "", err
			}
		}
		want = &clusterpb.VolumeSpec{Name: name} // as in Docker, an existing volume keeps its options
	}
	path, err := s.open(ctx, v, want, writable)
	if name != "" {
		s.changed.Notify()
	}
	if err == nil && project.PathOf(m.GetVolume()) != "" && !IsForeign(s, path) {
		err = openProjectVolume(path, m)
	}
	if err == nil && m.GetSubpath() != "" && m.GetCreateSubpath() {
		err = createSubpath(path, m.GetSubpath())
	}
	if err == nil && m.GetSubpath() != "" {
		path, err = mountSubpath(path, m.GetSubpath(), filepath.Join(at, partPath))
	}
	if err != nil && name != "" {
		return "", fmt.Errorf("volume %s: %w", name, err)
	}
	return path, err
}

// claim records that a task uses a volume, which prevents the volume from being unmounted.
func (s *Store) claim(at, name string, writable, standalone bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.swap.Recover(); err != nil {
		return err
	}
	if reason := volume.AwaitsRestore(s.orders[name]); reason != "" && !volume.HasData(s.named(name).report()) {
		return fmt.Errorf("volume %s %s: %w", name, reason, errdefs.ErrFailedPrecondition)
	}
	if err := s.checkPresent(name, writable); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(at, nameFile), []byte(name), 0o600); err != nil {
		return fmt.Errorf("record that the container uses volume %s: %w", name, err)
	}
	if err := s.anonymous.adopt(name); err != nil {
		return fmt.Errorf("volume %s: %w", name, err)
	}
	if !standalone {
		if err := s.named(name).handOver(); err != nil {
			return fmt.Errorf("volume %s: %w", name, err)
		}
	}
	if writable {
		return s.named(name).markWritten()
	}
	return nil
}

// open prepares a volume and returns its content directory.
func (s *Store) open(ctx context.Context, v directory, want *clusterpb.VolumeSpec, writable bool) (string, error) {
	stored, err := s.ensure(v, want)
	if err == nil && (writable || volume.IsExternal(stored)) {
		err = v.markWritten()
	}
	if err != nil || !volume.IsExternal(stored) {
		return v.data(), err
	}
	// The shared mount call ignores cancellation, because the first caller may cancel while other callers
	// still need the mount. If all callers cancel, the mount stays unused. It is cleaned up the next time a
	// task releases the volume.
	mounted := s.devices.DoChan(string(v), func() (any, error) {
		if alreadyMounted, err := isMounted(v.data()); alreadyMounted || err != nil {
			return nil, err
		}
		ctx := context.WithoutCancel(ctx)
		options, err := withSecrets(ctx, s.Fetch, stored.GetOptions(), s.ordered(want.GetName()))
		if err != nil {
			return nil, err
		}
		return nil, s.Kernel.Mount(ctx, options, v.data())
	})
	select {
	case <-ctx.Done():
		return "", context.Cause(ctx)
	case r := <-mounted:
		return v.data(), r.Err
	}
}

// Image mounts an image for a task's mount number n and returns the path. The layers callback provides the
// mounts, and is not called again once the image is mounted. The mount lasts until Release.
func (s *Store) Image(taskID string, n int, subpath string, layers func() ([]mount.Mount, error)) (string, error) {
	at := s.mountDir(taskID, n)
	root := filepath.Join(at, imageDir)
	// Create the directory before the layers, because Release finds the layers through this directory.
	if err := os.MkdirAll(root, 0o700); err != nil {
		return "", fmt.Errorf("create the container's mount directory: %w", err)
	}
	mounted, err := isMounted(root)
	if err != nil {
		return "", err
	}
	if !mounted {
		mounts, err := layers()
		if err != nil {
			return "", err
		}
		if err := mount.All(mounts, root); err != nil {
			return "", fmt.Errorf("mount the image: %w", err)
		}
	}
	if subpath == "" {
		return root, nil
	}
	return mountSubpath(root, subpath, filepath.Join(at, partPath))
}

// Release unmounts a task's mounts and removes its unwritten anonymous volumes. Other volumes are kept, unless they are
// due for removal and this task was their last user. The free callback is called for each unmounted image mount.
func (s *Store) Release(taskID string, free func(n int) error) error {
	s.Users.remove(taskID)
	mounts, err := readDir(s.task(taskID))
	if err != nil {
		return err
	}
	for _, m := range mounts {
		n, err := strconv.Atoi(m.Name())
		if err != nil {
			return fmt.Errorf("mount of task %s: %w", taskID, err)
		}
		if err := s.release(s.mountDir(taskID, n), func() error { return free(n) }); err != nil {
			return fmt.Errorf("release mount %d of the container: %w", n, err)
		}
	}
	return os.RemoveAll(s.task(taskID))
}

// release releases one mount. It must never delete content that is still mounted, so a mount point
// that is not empty is an error.
func (s *Store) release(at string, free func() error) error {
	some, image := filepath.Join(at, partPath), filepath.Join(at, imageDir)
	if err := errors.Join(unmount(some), removeEmpty(some)); err != nil {
		return err
	}
	if _, err := os.Lstat(image); err == nil {
		if err := unmount(image); err != nil {
			return err
		}
		if err := free(); err != nil {
			return err
		}
		if err := removeEmpty(image); err != nil {
			return err
		}
	}
	own := directory(filepath.Join(at, ownDir))
	if err := s.anonymous.release(own); err != nil {
		return err
	}
	if err := own.remove(); err != nil {
		return err
	}
	name, err := os.ReadFile(filepath.Join(at, nameFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = os.Remove(filepath.Join(at, nameFile))
	}
	if err == nil {
		s.releaseUnused(string(name))
	}
	return err
}

// releaseUnused unmounts a volume that no task uses anymore, and deletes it if it is due for removal; see
// isDueForRemoval.
func (s *Store) releaseUnused(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClaimed(name) {
		_ = s.anonymous.adopt(name) // on failure, the claim still keeps the volume
		return
	}
	_ = unmount(s.named(name).data()) // on failure, the next task finds it mounted
	// A container that left the volume empty must not bind services to this node.
	if v := s.named(name); v.isStandalone() && v.isEmpty() {
		_ = os.Chtimes(string(v), time.Time{}, volume.NeverWritten()) // on failure, the copy still counts as written
		s.changed.Notify()
	}
	if s.isDueForRemoval(name) {
		_ = s.discard(s.named(name)) // on failure, the next order retries and reports the error
	}
}

// isClaimed reports whether any task uses the volume.
func (s *Store) isClaimed(name string) bool { return s.claimed()[name] }

// claimed returns the names of the volumes that tasks and containers use.
func (s *Store) claimed() map[string]bool {
	tasks, _ := s.Tasks() // unreadable claims are ignored
	return s.claimedBy(tasks)
}

// claimedByTasks is like claimed, but ignores standalone containers.
func (s *Store) claimedByTasks() map[string]bool {
	tasks, _ := s.Tasks()
	return s.claimedBy(slices.DeleteFunc(tasks, id.IsStandalone))
}

func (s *Store) claimedBy(tasks []string) map[string]bool {
	names := make(map[string]bool)
	for _, taskID := range tasks {
		mounts, _ := readDir(s.task(taskID))
		for _, m := range mounts {
			if name, err := os.ReadFile(filepath.Join(s.task(taskID), m.Name(), nameFile)); err == nil {
				names[string(name)] = true
			}
		}
	}
	return names
}

// Tasks returns the ids of the tasks that have mounts.
func (s *Store) Tasks() (ids []string, err error) {
	dirs, err := readDir(filepath.Join(s.dir, tasksDir))
	for _, d := range dirs {
		ids = append(ids, d.Name())
	}
	return ids, err
}

// readDir lists a directory that may not exist.
func readDir(dir string) ([]os.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return entries, nil
}
