package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/containerd/containerd/v2/core/mount"
	"golang.org/x/sync/singleflight"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/volume"
)

// Store has the volumes of a node. Its methods may be called at the same time, for
// one task one after another.
type Store struct {
	// Kernel is this machine's unless it is replaced before the first call.
	Kernel Kernel
	// Fetch must be set before the first call if volumes may have secrets.
	Fetch Fetch

	dir    string
	drafts string // begins the names of this store's drafts; others are left from a crash

	devices, fills singleflight.Group // by volume: a server may take minutes to answer
	changed        chan struct{}      // other volumes, or other tasks with them

	mu     sync.Mutex // of who has which volume, and of unmounting and removing those that nobody has
	orders map[string]*clusterpb.Volume
	listed map[string]*clusterpb.NodeVolume // the volumes with data that Held has returned, by name
}

// New returns a store in the directory dir, which is made when it is needed.
func New(dir string) *Store {
	return &Store{Kernel: linux{}, dir: dir, drafts: draftDir + id.New(), changed: make(chan struct{}, 1), listed: make(map[string]*clusterpb.NodeVolume)}
}

// In the directory there is one for each volume, by its name, and one for the tasks,
// which no volume can be called. There, in a directory for each mount, is
const (
	tasksDir = ".tasks"
	nameFile = "name"   // which volume the task has, for one with a name
	ownDir   = "volume" // the volume itself, for one without
	imageDir = "image"  // where an image is mounted
	partPath = "part"   // where a part of a volume or an image is mounted
)

func (s *Store) named(name string) directory { return directory(filepath.Join(s.dir, name)) }

func (s *Store) task(taskID string) string { return filepath.Join(s.dir, tasksDir, taskID) }

func (s *Store) mountDir(taskID string, n int) string {
	return filepath.Join(s.task(taskID), strconv.Itoa(n))
}

// Volume returns where on this node the volume is that mount number n of a task is
// of. It is made if it is not there, and mounted if it is of a device or a server.
// All of this holds until Release.
func (s *Store) Volume(ctx context.Context, taskID string, n int, m *clusterpb.VolumeMount) (string, error) {
	return s.acquire(ctx, taskID, n, m, true)
}

// ReadOnlyVolume is Volume for a read-only mount, which does not count as a use of the
// volume's data: a copy that it creates is reported as never written.
func (s *Store) ReadOnlyVolume(ctx context.Context, taskID string, n int, m *clusterpb.VolumeMount) (string, error) {
	return s.acquire(ctx, taskID, n, m, false)
}

func (s *Store) acquire(ctx context.Context, taskID string, n int, m *clusterpb.VolumeMount, writable bool) (string, error) {
	at, name := s.mountDir(taskID, n), m.GetVolume().GetName()
	if err := os.MkdirAll(at, 0o700); err != nil {
		return "", fmt.Errorf("make directory of the task's mounts: %w", err)
	}
	v := directory(filepath.Join(at, ownDir))
	if name != "" {
		v = s.named(name)
		if err := s.claim(at, name, writable); err != nil {
			return "", err
		}
	}
	path, err := s.open(ctx, v, m.GetVolume(), writable)
	if name != "" {
		signal(s.changed)
	}
	if err == nil && m.GetSubpath() != "" {
		path, err = part(path, m.GetSubpath(), filepath.Join(at, partPath))
	}
	if err != nil && name != "" {
		return "", fmt.Errorf("volume %s: %w", name, err)
	}
	return path, err
}

// claim notes that a task has a volume, which from then on is not unmounted.
func (s *Store) claim(at, name string, writable bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := checkPresent(s, name, writable); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(at, nameFile), []byte(name), 0o600); err != nil {
		return fmt.Errorf("note that the task has volume %s: %w", name, err)
	}
	if writable {
		return s.named(name).markWritten()
	}
	return nil
}

// open makes a volume ready and returns where its content is.
func (s *Store) open(ctx context.Context, v directory, want *clusterpb.VolumeSpec, writable bool) (string, error) {
	made, err := s.ensure(v, want)
	if err == nil && (writable || volume.IsExternal(made)) {
		err = v.markWritten()
	}
	if err != nil || !volume.IsExternal(made) {
		return v.data(), err
	}
	// Who comes first may go before a server has answered: the others want it still. What
	// is mounted then for nobody goes with the next task that has the volume.
	mounted := s.devices.DoChan(string(v), func() (any, error) {
		if there, err := isMounted(v.data()); there || err != nil {
			return nil, err
		}
		ctx := context.WithoutCancel(ctx)
		options, err := withSecrets(ctx, s.Fetch, made.GetOptions(), s.ordered(want.GetName()))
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

// Image returns where what is in an image is mounted, for mount number n of a task.
// layers says how, and is not asked again after it did. It holds until Release.
func (s *Store) Image(taskID string, n int, subpath string, layers func() ([]mount.Mount, error)) (string, error) {
	at := s.mountDir(taskID, n)
	root := filepath.Join(at, imageDir)
	if err := os.MkdirAll(root, 0o700); err != nil { // first: by it Release knows of the layers
		return "", fmt.Errorf("make directory of the task's mounts: %w", err)
	}
	there, err := isMounted(root)
	if err != nil {
		return "", err
	}
	if !there {
		how, err := layers()
		if err != nil {
			return "", err
		}
		if err := mount.All(how, root); err != nil {
			return "", fmt.Errorf("mount the image: %w", err)
		}
	}
	if subpath == "" {
		return root, nil
	}
	return part(root, subpath, filepath.Join(at, partPath))
}

// Release ends what a task has mounted, and removes its own volumes. Others stay.
// free is called for each mount of an image once that is not mounted any more.
func (s *Store) Release(taskID string, free func(n int) error) error {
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
			return fmt.Errorf("end mount %d of the task: %w", n, err)
		}
	}
	return os.RemoveAll(s.task(taskID))
}

// release ends one mount. Nothing may be removed of what is still mounted: what is in
// the way is an error.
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
	if err := directory(filepath.Join(at, ownDir)).remove(); err != nil {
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
		s.letGo(string(name))
	}
	return err
}

// letGo unmounts a volume that no task has any more, and removes it if it is to go.
func (s *Store) letGo(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClaimed(name) {
		return
	}
	_ = unmount(s.named(name).data()) // else the next task finds it mounted
	if s.orders[name].GetRemoved() {
		_ = s.discard(s.named(name)) // else the next order does it, and tells why not
	}
}

// isClaimed reports whether a task has the volume.
func (s *Store) isClaimed(name string) bool {
	tasks, _ := s.Tasks() // what cannot be read is nobody's
	for _, taskID := range tasks {
		mounts, _ := readDir(s.task(taskID))
		for _, m := range mounts {
			if claimed, err := os.ReadFile(filepath.Join(s.task(taskID), m.Name(), nameFile)); err == nil && string(claimed) == name {
				return true
			}
		}
	}
	return false
}

// Tasks returns the ids of the tasks that have mounts.
func (s *Store) Tasks() (ids []string, err error) {
	dirs, err := readDir(filepath.Join(s.dir, tasksDir))
	for _, d := range dirs {
		ids = append(ids, d.Name())
	}
	return ids, err
}

// readDir lists a directory that may not be there.
func readDir(dir string) ([]os.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return entries, nil
}
