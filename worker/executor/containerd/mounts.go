package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	continuity "github.com/containerd/continuity/fs"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	imageref "github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/volumes"
)

// mounted is a mount of a container, and where on this node is what it mounts.
type mounted struct {
	*clusterpb.Mount
	at string
	// declared: the image asks for it, not the service.
	declared bool
}

// hold has ready on this node what the service's containers mount: also after a
// restart of the machine, which leaves the container but nothing that was mounted.
// Servers and registries may take their time, so it needs no slot.
func (x *Executor) hold(ctx context.Context, r executor.Request, progress func(string)) ([]mounted, error) {
	list := make([]mounted, 0, len(pod.Main(r.Task.GetSpec()).GetMounts()))
	for n, m := range pod.Main(r.Task.GetSpec()).GetMounts() {
		at, err := "", error(nil)
		switch from := m.GetSource().(type) {
		case *clusterpb.Mount_Volume:
			acquire := x.cfg.Volumes.Volume
			if m.GetReadOnly() {
				acquire = x.cfg.Volumes.ReadOnlyVolume
			}
			at, err = acquire(ctx, r.Task.GetId(), n, from.Volume)
		case *clusterpb.Mount_Image:
			at, err = x.cfg.Volumes.Image(r.Task.GetId(), n, from.Image.GetSubpath(), func() ([]mount.Mount, error) {
				return layers(ctx, x, r, n, from.Image, progress)
			})
		case *clusterpb.Mount_Bind:
			at, err = bindSource(from.Bind)
		case *clusterpb.Mount_Pod:
			at, err = podVolume(x.taskDir(pod.TaskID(r.Task.GetId())), from.Pod.GetName())
		}
		if err != nil {
			return nil, fmt.Errorf("mount at %s: %w", m.GetTarget(), err)
		}
		list = append(list, mounted{Mount: m, at: at})
	}
	return list, nil
}

// podVolume makes a directory that the containers of a task share, and returns its
// path. They may run as any user; its parent keeps the users of the node out.
func podVolume(taskDir, name string) (string, error) {
	if err := os.MkdirAll(taskDir, 0o711); err != nil {
		return "", err
	}
	dir := filepath.Join(taskDir, "volumes", name)
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return "", err
	}
	if exists(dir) {
		return dir, nil // with the mode that an init container may have given it
	}
	half, err := os.MkdirTemp(filepath.Dir(dir), ".half")
	if err != nil {
		return "", err
	}
	if err := os.Chmod(half, 0o777); err != nil {
		return "", err
	}
	return dir, os.Rename(half, dir)
}

// viewKey is the snapshot of the image that mount number n of a task is of. No
// container has an underscore in its name, so none has such a key.
func viewKey(taskID string, n int) string { return taskID + "_mount_" + strconv.Itoa(n) }

// layers returns how the image of a mount is mounted, and fetches it if need be.
func layers(ctx context.Context, x *Executor, r executor.Request, n int, m *clusterpb.ImageMount, progress func(string)) ([]mount.Mount, error) {
	key := viewKey(r.Task.GetId(), n)
	found, err := x.snapshots().Mounts(ctx, key)
	if !errdefs.IsNotFound(err) {
		return found, native(err)
	}
	img, err := x.ensureImage(ctx, r, m.GetImage(), progress)
	if err != nil {
		return nil, err
	}
	if found, err = x.snapshots().View(ctx, key, img.ChainID, rooted()); errdefs.IsNotFound(err) {
		x.cfg.Images.Forget(img) // it was removed behind the store's back: the next try fetches it
	}
	return found, err
}

// bindSource returns the path of the node that is mounted, if that can be done.
func bindSource(b *clusterpb.BindMount) (string, error) {
	source := filepath.Clean(b.GetSource())
	_, err := os.Stat(source)
	if errors.Is(err, fs.ErrNotExist) {
		if !b.GetCreateSource() {
			return "", fmt.Errorf("bind source path does not exist: %s", source)
		}
		err = os.MkdirAll(source, 0o755)
	}
	if err != nil {
		return "", fmt.Errorf("bind source path: %w", err)
	}
	needs := ""
	switch rootPropagation(word(b.GetPropagation())) {
	case "shared":
		needs = "shared:"
	case "rslave":
		needs = "shared: master:"
	default:
		return source, nil
	}
	on, err := mount.Lookup(source)
	if err != nil {
		return "", fmt.Errorf("bind source path %s: %w", source, err)
	}
	for tag := range strings.FieldsSeq(needs) {
		if strings.Contains(on.Optional, tag) {
			return source, nil
		}
	}
	return "", fmt.Errorf("bind-propagation %s: %s, where %s is, is not mounted as shared on this node", word(b.GetPropagation()), on.Mountpoint, source)
}

// word is a propagation as mount(8) has it.
func word(p clusterpb.BindMount_Propagation) string {
	if p == clusterpb.BindMount_PROPAGATION_UNSPECIFIED {
		return ""
	}
	return strings.ToLower(strings.TrimPrefix(p.String(), "PROPAGATION_"))
}

// rootPropagation is what the root of a container must be for a mount in it to be of a
// propagation; "" where that does not matter.
func rootPropagation(of string) string {
	switch of {
	case "shared", "rshared":
		return "shared"
	case "slave", "rslave":
		return "rslave"
	}
	return ""
}

// withDeclared adds a volume of the task's own for each that its image declares, as
// Docker's anonymous ones. What the service mounts at that path or above it is what is
// to be kept of it, so there it has none.
func withDeclared(ctx context.Context, x *Executor, taskID string, list []mounted, img *images.Image) ([]mounted, error) {
	own := list
	for _, p := range imageref.Volumes(img.Config.Volumes) {
		if slices.ContainsFunc(own, func(m mounted) bool { return spec.Covers([]*clusterpb.Mount{m.Mount}, p) }) {
			continue
		}
		v := &clusterpb.VolumeMount{}
		at, err := x.cfg.Volumes.Volume(ctx, taskID, len(list), v)
		if err != nil {
			return nil, fmt.Errorf("volume %s of the image: %w", text.Quote(p), err)
		}
		list = append(list, mounted{Mount: &clusterpb.Mount{Target: p, Source: &clusterpb.Mount_Volume{Volume: v}}, at: at, declared: true})
	}
	return list, fill(ctx, x, taskID, list)
}

// fill gives volumes in which nothing is yet what the image has at their paths.
func fill(ctx context.Context, x *Executor, taskID string, list []mounted) error {
	var empty []mounted
	for _, m := range list {
		if m.GetVolume() == nil || m.GetVolume().GetNoCopy() {
			continue
		}
		is, err := volumes.IsEmpty(m.at)
		if err != nil {
			return fmt.Errorf("%s: %w", m.name(), err)
		}
		if is {
			empty = append(empty, m)
		}
	}
	if len(empty) == 0 {
		return nil
	}
	layers, err := x.snapshots().Mounts(ctx, taskID)
	if err != nil {
		return fmt.Errorf("find root file system: %w", err)
	}
	var failed error // without the words that the mount would put before it
	err = mount.WithReadonlyTempMount(ctx, layers, func(root string) error {
		for _, m := range empty {
			if err := fillVolume(x.cfg.Volumes, m, root); err != nil {
				failed = fmt.Errorf("%s: %w", m.name(), err)
				return nil
			}
		}
		return nil
	})
	return errors.Join(failed, err)
}

func (m mounted) name() string {
	if m.declared {
		return "volume " + text.Quote(m.GetTarget()) + " of the image"
	}
	return "mount at " + m.GetTarget()
}

// taken reports whether a container has at a path what is not the image's: /dev itself,
// everything below /proc and /sys, and files.
func taken(at string) bool {
	return at == "/dev" || slices.ContainsFunc([]string{"/proc", "/sys", initPath, hostnameFile, hostsFile, resolvFile}, func(p string) bool {
		return at == p || strings.HasPrefix(at, p+"/")
	})
}

// fillVolume makes a volume like the directory that there is at its path of the image:
// owner, mode and content.
func fillVolume(s *volumes.Store, m mounted, root string) error {
	source, err := continuity.RootPath(root, m.GetTarget())
	if failed := (*fs.PathError)(nil); errors.As(err, &failed) { // which is of this machine, and may be long
		return fmt.Errorf("find it in the image: %w: %w", failed.Err, errdefs.ErrInvalidArgument)
	}
	if err != nil {
		return fmt.Errorf("find it in the image: %w", err)
	}
	if inside := strings.TrimPrefix(source, root); taken(inside) {
		if !m.declared {
			return nil // the service wants something else there
		}
		return fmt.Errorf("at %s a container has what is no image's: %w", inside, errdefs.ErrInvalidArgument)
	}
	stat, err := os.Stat(source)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !stat.IsDir():
		return fmt.Errorf("it is a file, not a directory: %w", errdefs.ErrInvalidArgument)
	}
	return s.Fill(m.at, source)
}

// mountsOf says to the runtime how to mount what a container has.
func mountsOf(list []mounted, h host, stateDir string) ([]specs.Mount, error) {
	out := make([]specs.Mount, 0, len(list))
	for _, m := range list {
		options, err := m.options(h, stateDir)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.name(), err)
		}
		one := specs.Mount{Destination: spec.MountPath(m.Mount), Type: "bind", Source: m.at, Options: options}
		if m.GetTmpfs() != nil {
			one.Type, one.Source = "tmpfs", "tmpfs"
		}
		out = append(out, one)
	}
	return out, nil
}

// options are those of mount(8).
func (m mounted) options(h host, stateDir string) ([]string, error) {
	if t := m.GetTmpfs(); t != nil {
		return tmpfsOptions(t, m.GetReadOnly()), nil
	}
	b := m.GetBind()
	bind, propagation := "rbind", cmp.Or(word(b.GetPropagation()), "rprivate")
	if b.GetRecursion() == clusterpb.BindMount_RECURSION_DISABLED {
		bind = "bind"
	}
	if b != nil && word(b.GetPropagation()) == "" && strings.HasPrefix(stateDir+"/", strings.TrimSuffix(m.at, "/")+"/") {
		// Other tasks' file systems are there: it must not keep them when they end.
		propagation = "rslave"
	}
	options := []string{bind, propagation}
	switch {
	case !m.GetReadOnly() && m.GetImage() == nil:
		return options, nil // "rw" would let it write to what is mounted read-only on the node
	case bind == "bind" || b.GetRecursion() == clusterpb.BindMount_RECURSION_WRITABLE:
		return append(options, "ro"), nil
	case h.recursive:
		return append(options, "ro", "rro"), nil
	case b.GetRecursion() == clusterpb.BindMount_RECURSION_READONLY:
		return nil, fmt.Errorf("bind-recursive=readonly: this node's kernel cannot do it, Linux 5.12 and later can: %w", errdefs.ErrInvalidArgument)
	}
	return append(options, "ro"), nil
}

func tmpfsOptions(t *clusterpb.TmpfsMount, readOnly bool) []string {
	options := []string{"nosuid", "nodev", "noexec"} // as in Docker
	if t.GetSizeBytes() != 0 {
		options = append(options, fmt.Sprintf("size=%d", t.GetSizeBytes()))
	}
	if t.GetMode() != 0 {
		options = append(options, fmt.Sprintf("mode=%o", t.GetMode()))
	}
	if readOnly {
		options = append(options, "ro")
	}
	return options
}

// among puts mounts among those that any container has: in the place of what is at the
// same path, and each behind what is above it.
func among(has, mounts []specs.Mount) []specs.Mount {
	has = slices.DeleteFunc(has, func(h specs.Mount) bool {
		return slices.ContainsFunc(mounts, func(m specs.Mount) bool {
			return m.Destination == h.Destination || m.Destination == "/dev" && strings.HasPrefix(h.Destination, "/dev/")
		})
	})
	all := slices.Concat(has, mounts)
	slices.SortStableFunc(all, func(a, b specs.Mount) int {
		return cmp.Compare(strings.Count(a.Destination, "/"), strings.Count(b.Destination, "/"))
	})
	return all
}

// rootOf is what the root of a container with these mounts must be for others to see
// what is mounted in them.
func rootOf(mounts []specs.Mount) string {
	root := "rprivate"
	for _, m := range mounts {
		for _, o := range m.Options {
			if is := rootPropagation(o); is != "" && root != "shared" {
				root = is
			}
		}
	}
	return root
}
