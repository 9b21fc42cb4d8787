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

	"github.com/muster/muster/internal/host/enginesocket"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/anonymous"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	imageref "github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/volumes"
)

// resolvedMount is a container mount together with its source path on this node.
type resolvedMount struct {
	*clusterpb.Mount
	at string
	// number identifies the mount in the volume store.
	number int
	// declared is true if the mount comes from the image rather than the service.
	declared bool
}

// prepareMounts prepares the sources of the service's mounts on this node. It must run again after a reboot, because
// the container survives a reboot and the mounts are lost. prepareMounts does not hold a concurrency slot, because file
// servers and registries can be slow.
func (x *Executor) prepareMounts(ctx context.Context, r executor.Request, progress func(string)) ([]resolvedMount, error) {
	list := make([]resolvedMount, 0, len(pod.Main(r.Task.GetSpec()).GetMounts()))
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
				return x.layers(ctx, r, n, from.Image, progress)
			})
		case *clusterpb.Mount_Bind:
			if at, err = bindSource(from.Bind); err != nil {
				err = withMissingSources(err, pod.Main(r.Task.GetSpec()).GetMounts()[n+1:])
			}
		case *clusterpb.Mount_Pod:
			at, err = x.podMount(ctx, r.Task, n, from.Pod)
		}
		if err != nil {
			return nil, fmt.Errorf("mount at %s: %w", m.GetTarget(), err)
		}
		list = append(list, resolvedMount{Mount: m, at: at, number: n})
	}
	return list, nil
}

// viewKey returns the snapshot key for mount number n of a task, which must be an image mount. Container
// names never contain an underscore, so the key cannot collide with a container's key.
func viewKey(taskID string, n int) string { return taskID + "_mount_" + strconv.Itoa(n) }

// layers returns the snapshot mounts for an image mount, pulling the image if necessary.
func (x *Executor) layers(ctx context.Context, r executor.Request, n int, m *clusterpb.ImageMount, progress func(string)) ([]mount.Mount, error) {
	key := viewKey(r.Task.GetId(), n)
	found, err := x.snapshots().Mounts(ctx, key)
	if !errdefs.IsNotFound(err) {
		return found, toErrdefs(err)
	}
	img, err := x.ensureImage(ctx, r, m.GetImage(), progress)
	if err != nil {
		return nil, err
	}
	if found, err = x.snapshots().View(ctx, key, img.ChainID, gcRootOpt()); errdefs.IsNotFound(err) {
		x.cfg.Images.Forget(img) // removed externally; the next attempt pulls it
	}
	return found, err
}

// bindSource validates a bind mount and returns its source path on the host.
func bindSource(b *clusterpb.BindMount) (string, error) {
	source := filepath.Clean(b.GetSource())
	_, err := os.Stat(source)
	if errors.Is(err, fs.ErrNotExist) {
		if err := checkMissingSource(source, b.GetCreateSource()); err != nil {
			return "", err
		}
		err = os.MkdirAll(source, 0o755)
	}
	if err != nil {
		return "", fmt.Errorf("bind source path: %w", err)
	}
	needs := ""
	switch rootPropagation(propagationName(b.GetPropagation())) {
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
	return "", fmt.Errorf("bind-propagation %s: %s, which contains %s, is not mounted as shared on this node", propagationName(b.GetPropagation()), on.Mountpoint, source)
}

// withMissingSources adds the missing bind sources of the later mounts to err, so that the user can create all of them
// before the next attempt.
func withMissingSources(err error, later []*clusterpb.Mount) error {
	var missing []string
	for _, m := range later {
		if b := m.GetBind(); b != nil && !b.GetCreateSource() {
			if _, statErr := os.Stat(b.GetSource()); errors.Is(statErr, fs.ErrNotExist) {
				missing = append(missing, b.GetSource())
			}
		}
	}
	if len(missing) == 0 {
		return err
	}
	return fmt.Errorf("%w; also missing: %s", err, strings.Join(missing, ", "))
}

// checkMissingSource returns the error for a bind source that does not exist, or nil if it may be created.
func checkMissingSource(source string, create bool) error {
	switch {
	case enginesocket.IsDockerPath(source): // a directory in its place would not help
		return fmt.Errorf("bind source path does not exist: %s; the node serves Docker's API at %s: mount that path instead",
			source, enginesocket.Default)
	case !create:
		return fmt.Errorf("bind source path does not exist: %s; mount a volume instead, which gets backups, or create it on the node, "+
			"or set bind.create_host_path in a compose file or bind-create-src in a mount", source)
	}
	return nil
}

// propagationName returns the mount(8) name of a propagation mode.
func propagationName(p clusterpb.BindMount_Propagation) string {
	if p == clusterpb.BindMount_PROPAGATION_UNSPECIFIED {
		return ""
	}
	return strings.ToLower(strings.TrimPrefix(p.String(), "PROPAGATION_"))
}

// rootPropagation returns the rootfs propagation required by a mount with the given propagation, or "" if
// the mount has no requirement.
func rootPropagation(of string) string {
	switch of {
	case "shared", "rshared":
		return "shared"
	case "slave", "rslave":
		return "rslave"
	}
	return ""
}

// withImageVolumes adds an anonymous volume for each volume that the image declares, as Docker does. It
// skips a path if the service has a mount at or above it, because that mount already stores the
// data, or if the volume would hide a secret or config.
func (x *Executor) withImageVolumes(ctx context.Context, t *clusterpb.Task, list []resolvedMount, img *images.Image) ([]resolvedMount, error) {
	own := &clusterpb.ContainerSpec{Files: pod.Main(t.GetSpec()).GetFiles()}
	for _, m := range list {
		own.Mounts = append(own.Mounts, m.Mount)
	}
	for n, m := range anonymous.MountsWith(own, imageref.Volumes(img.Config.Volumes)) {
		if n < len(own.GetMounts()) || m == nil {
			continue
		}
		at, err := x.cfg.Volumes.Volume(ctx, t.GetId(), n, m.GetVolume())
		if err != nil {
			return nil, fmt.Errorf("volume %s of the image: %w", text.Quote(m.GetTarget()), err)
		}
		list = append(list, resolvedMount{Mount: m, at: at, number: n, declared: true})
	}
	return list, nil
}

// trackAnonymous lets the volume store detect writes to the populated anonymous volumes.
func (x *Executor) trackAnonymous(t *clusterpb.Task, list []resolvedMount, ociSpec *specs.Spec) error {
	var mounts []*clusterpb.Mount
	for _, m := range list {
		unused := make([]*clusterpb.Mount, m.number-len(mounts))
		mounts = append(mounts, unused...)
		mounts = append(mounts, m.Mount)
	}
	var mountPoints []string
	for _, m := range ociSpec.Mounts {
		mountPoints = append(mountPoints, m.Destination)
	}
	return x.cfg.Volumes.Users.TrackAnonymous(t, mounts, mountPoints)
}

// populateVolumes populates empty volumes with the image's content at their target paths.
func (x *Executor) populateVolumes(ctx context.Context, taskID string, list []resolvedMount) error {
	var empty []resolvedMount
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
	layers, err := x.snapshots().Mounts(ctx, rootKey(taskID))
	if err != nil {
		return fmt.Errorf("find root file system: %w", err)
	}
	var failed error // set by the callback, because WithReadonlyTempMount would add a prefix to a returned error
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

func (m resolvedMount) name() string {
	if m.declared {
		return "volume " + text.Quote(m.GetTarget()) + " of the image"
	}
	return "mount at " + m.GetTarget()
}

// isReservedPath reports whether a container path is provided by the runtime rather than the image. The reserved paths
// are /dev itself, the entire /proc and /sys trees, and the files that muster mounts.
func isReservedPath(at string) bool {
	return at == "/dev" || slices.ContainsFunc([]string{"/proc", "/sys", initPath, hostnameFile, hostsFile, resolvFile}, func(p string) bool {
		return at == p || strings.HasPrefix(at, p+"/")
	})
}

// fillVolume populates a volume from the image's directory at the mount's target path. It copies the owner,
// mode and content.
func fillVolume(s *volumes.Store, m resolvedMount, root string) error {
	source, err := continuity.RootPath(root, m.GetTarget())
	if failed := (*fs.PathError)(nil); errors.As(err, &failed) { // omit the host path, which may be long
		return fmt.Errorf("find it in the image: %w: %w", failed.Err, errdefs.ErrInvalidArgument)
	}
	if err != nil {
		return fmt.Errorf("find it in the image: %w", err)
	}
	if inside := strings.TrimPrefix(source, root); isReservedPath(inside) {
		if !m.declared {
			return nil // the service overrides this path on purpose
		}
		return fmt.Errorf("%s is reserved for a mount of the container runtime: %w", inside, errdefs.ErrInvalidArgument)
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

// mountsOf converts a container's mounts to OCI mounts.
func mountsOf(list []resolvedMount, h host, stateDir string) ([]specs.Mount, error) {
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

// options returns the mount(8) options.
func (m resolvedMount) options(h host, stateDir string) ([]string, error) {
	if t := m.GetTmpfs(); t != nil {
		return tmpfsOptions(t, m.GetReadOnly()), nil
	}
	b := m.GetBind()
	bind, propagation := "rbind", cmp.Or(propagationName(b.GetPropagation()), "rprivate")
	if b.GetRecursion() == clusterpb.BindMount_RECURSION_DISABLED {
		bind = "bind"
	}
	if b != nil && propagationName(b.GetPropagation()) == "" && strings.HasPrefix(stateDir+"/", strings.TrimSuffix(m.at, "/")+"/") {
		// The source contains the state directory, and therefore other tasks' file systems. With rslave, those file
		// systems are also unmounted inside this container when their tasks exit.
		propagation = "rslave"
	}
	options := []string{bind, propagation}
	switch {
	case !m.GetReadOnly() && m.GetImage() == nil:
		// Do not add "rw", because it would make a read-only host mount writable.
		return options, nil
	case bind == "bind" || b.GetRecursion() == clusterpb.BindMount_RECURSION_WRITABLE:
		return append(options, "ro"), nil
	case h.recursive:
		return append(options, "ro", "rro"), nil
	case b.GetRecursion() == clusterpb.BindMount_RECURSION_READONLY:
		return nil, fmt.Errorf("bind-recursive=readonly: not supported by this node's kernel, requires Linux 5.12 or later: %w", errdefs.ErrInvalidArgument)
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
	return append(options, t.GetOptions()...) // runc lets later options win
}

// mergeMounts merges mounts into a container's default mounts. Each mount replaces the default mount at the same path.
// A mount at /dev also replaces the default mounts below /dev. Parents are ordered before their children.
func mergeMounts(has, mounts []specs.Mount) []specs.Mount {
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

// rootfsPropagationOf returns the rootfs propagation mode that is required by the propagation modes of the
// given mounts.
func rootfsPropagationOf(mounts []specs.Mount) string {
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
