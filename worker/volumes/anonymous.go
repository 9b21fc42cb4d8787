package volumes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/internal/volume/scratch"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// originFile is in the directory of a task's anonymous volume, until the volume is mounted by name.
const originFile = "anonymous.json"

// origin is the content of originFile.
type origin struct {
	// Name is the name that the volume gets once it was written to.
	Name        string `json:"name"`
	ContainerID string `json:"containerId"`
	Target      string `json:"target"`
	// Series is equal for the volumes of tasks that succeed each other without a change of their service.
	Series string `json:"series"`
	// Baseline is the fingerprint of the image's content. It omits MountPoints, which the runtime creates.
	Baseline    string    `json:"baseline"`
	MountPoints []string  `json:"mountPoints,omitempty"`
	CreatedAt   time.Time `json:"createdAt"`
	ReleasedAt  time.Time `json:"releasedAt,omitzero"`
	// ServiceID and Unprivileged are as in the report. They are unset in the records of earlier releases.
	ServiceID    string `json:"serviceId,omitempty"`
	Unprivileged bool   `json:"unprivileged,omitempty"`
}

// origin returns nil if the volume is not anonymous. A damaged file makes it an ordinary volume.
func (v directory) origin() *origin {
	o := new(origin)
	if raw, err := os.ReadFile(filepath.Join(string(v), originFile)); err != nil || json.Unmarshal(raw, o) != nil {
		return nil
	}
	return o
}

func (v directory) setOrigin(o *origin) error {
	raw, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(string(v), originFile), raw)
}

func (o *origin) isReleased() bool { return o != nil && !o.ReleasedAt.IsZero() }

func (o *origin) report() *clusterpb.AnonymousVolume {
	if o == nil {
		return nil
	}
	v := &clusterpb.AnonymousVolume{
		ContainerId: o.ContainerID, ServiceId: o.ServiceID, Target: text.Clean(o.Target, text.MaxObserved), Unprivileged: o.Unprivileged,
	}
	if o.isReleased() {
		v.ExpiresAt = timestamppb.New(o.ReleasedAt.Add(anonymous.Retention))
	}
	return v
}

// anonymousVolumes names the anonymous volumes that tasks have written to, and deletes them later. See DESIGN.md.
type anonymousVolumes struct {
	store             *Store // its mutex guards unwritten, ordinaryNetworks and log
	measure           func(dir string) (diskspace.Usage, error)
	written, released wait.Signal // a volume may have been written to, or has lost its task
	unwritten         map[directory]*origin
	ordinaryNetworks  map[string]bool // by name; true if a network gives no access to the host
	log               *slog.Logger
}

func loadAnonymous(s *Store) *anonymousVolumes {
	a := &anonymousVolumes{
		store: s, measure: diskspace.Measure, written: wait.NewSignal(), released: wait.NewSignal(),
		unwritten: make(map[directory]*origin), log: slog.New(slog.DiscardHandler),
	}
	paths, _ := fs.Glob(os.DirFS(s.dir), filepath.Join(tasksDir, "*", "*", ownDir)) // the pattern is valid
	for _, path := range paths {
		v := directory(filepath.Join(s.dir, path))
		if o := v.origin(); o != nil && !v.isLink() {
			a.unwritten[v] = o
		}
	}
	return a
}

// isLink reports whether a task's own volume has moved to its name.
func (v directory) isLink() bool {
	_, err := os.Readlink(string(v))
	return err == nil
}

// TrackAnonymous records the content of the anonymous volumes among the mounts of a single-container task, after they
// were populated and before the container starts. mountPoints are the paths of everything mounted in the container.
// The index in mounts is the mount's number, and an unused number has nil.
func (r *Users) TrackAnonymous(t *clusterpb.Task, mounts []*clusterpb.Mount, mountPoints []string) error {
	return r.store.anonymous.track(t, mounts, func(v directory, o *origin) {
		for _, at := range mountPoints {
			if inside, ok := strings.CutPrefix(at, o.Target+"/"); ok {
				o.MountPoints = append(o.MountPoints, inside)
			}
		}
		o.Baseline = o.fingerprint(v, allEntries, func(string) {})
	})
}

// resume tracks the volumes of a task that an earlier release started. Without a baseline, any file counts as written.
func (a *anonymousVolumes) resume(t *clusterpb.Task) {
	for i, c := range t.GetSpec().GetContainers() {
		// On failure, the next daemon tries again.
		_ = a.track(pod.Narrow(t, i), anonymous.Numbered(c, t.GetImages()), func(directory, *origin) {})
	}
}

// track gives an origin to the volumes that have none.
func (a *anonymousVolumes) track(t *clusterpb.Task, mounts []*clusterpb.Mount, setBaseline func(directory, *origin)) error {
	for n, m := range mounts {
		v := directory(filepath.Join(a.store.mountDir(t.GetId(), n), ownDir))
		stored, err := v.spec()
		if err != nil || !anonymous.Is(m) || scratch.IsTask(t.GetId()) || v.isLink() || v.origin() != nil {
			continue
		}
		target, container := spec.MountPath(m), pod.Main(t.GetSpec()).GetName()
		o := &origin{
			Name: anonymous.Name(t, target), ContainerID: t.GetId(), ServiceID: t.GetServiceId(), Target: target,
			Series:    fmt.Sprintln(t.GetServiceId(), t.GetSpecVersion(), t.GetRestarts(), pod.Slot(t), container, target),
			CreatedAt: time.Now(),
		}
		setBaseline(v, o)
		// The service's labels put the volume into the same scopes. Those of muster would be settings of a volume.
		stored.Labels = maps.Clone(t.GetServiceLabels())
		maps.DeleteFunc(stored.GetLabels(), func(key, _ string) bool { return strings.HasPrefix(key, "muster.") })
		raw, err := protojson.Marshal(stored)
		if err == nil {
			err = atomicfile.Write(v.specFile(), raw)
		}
		if err == nil {
			err = v.setOrigin(o)
		}
		if err != nil {
			return fmt.Errorf("record the anonymous volume at %s: %w", text.Quote(target), err)
		}
		a.store.mu.Lock()
		a.unwritten[v] = o
		a.store.mu.Unlock()
		a.written.Notify()
	}
	return nil
}

// publish moves a written volume to its name. A link takes its place in the same step, because the container may
// restart at any time. The store must be locked.
func (a *anonymousVolumes) publish(v directory, o *origin) error {
	if v.isLink() {
		return nil
	}
	named := string(a.store.named(o.Name))
	if err := os.WriteFile(filepath.Join(filepath.Dir(string(v)), nameFile), []byte(o.Name), 0o600); err != nil {
		return err
	}
	if err := os.Symlink("../../../"+o.Name, named); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := swap.Move(string(v), named, unix.RENAME_EXCHANGE); err != nil {
		return err
	}
	delete(a.unwritten, v)
	a.store.changed.Notify()
	return nil
}

// release starts the retention of a task's own volume if it was written to. The caller then removes v, which is either
// a link or has no data. A full disk keeps only a volume that a user has mounted or configured.
func (a *anonymousVolumes) release(v directory) error {
	o := v.origin()
	if o == nil {
		return nil
	}
	written := v.isLink() || o.differs(v)
	a.store.mu.Lock()
	defer a.store.mu.Unlock()
	delete(a.unwritten, v)
	if !written && !v.isLink() { // the watch may have published it meanwhile
		return nil
	}
	defer a.released.Notify()
	defer a.store.changed.Notify()
	o.ReleasedAt = time.Now()
	err := cmp.Or(a.publish(v, o), v.setOrigin(o))
	named := a.store.named(o.Name)
	switch {
	case !isDiskFull(err):
		return err
	case named.origin() != nil && (a.store.isClaimed(o.Name) || a.store.orders[o.Name] != nil):
		return os.Remove(filepath.Join(string(named), originFile)) // it becomes an ordinary volume, which needs no space
	}
	return a.store.discard(named)
}

// adopt turns a volume that has outlasted its task into an ordinary volume. The store must be locked.
func (a *anonymousVolumes) adopt(name string) error {
	v := a.store.named(name)
	if !v.origin().isReleased() {
		return nil
	}
	defer a.store.changed.Notify()
	return cmp.Or(os.Remove(filepath.Join(string(v), originFile)), syncPath(string(v)))
}

// awaitedOwner returns the reason why a task must wait for another task's anonymous volume, or "".
func (a *anonymousVolumes) awaitedOwner(task *user) string {
	for name := range task.Volumes {
		if o := a.store.named(name).origin(); o != nil && !o.isReleased() {
			return fmt.Sprintf("waiting for task %s to stop: it can still write to volume %s", o.ContainerID, name)
		}
	}
	return ""
}
