// Package writable finds the storage that containers can write to on this node.
package writable

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	continuity "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/proto/volume"
)

// resolveTimeout limits the wait for the file system, which hangs on a dead file server. After the timeout, paths are
// compared literally, without resolving symlinks.
const resolveTimeout = 2 * time.Second

// Mount is a volume or bind mount that a container can write to.
type Mount struct {
	// Name is "volume data" or "bind mount /srv/data".
	Name string `json:"name"`
	// Volume is the name of a named volume, and otherwise empty.
	Volume string `json:"volume,omitempty"`
	// Program identifies the writer: its image name without registry and version, its command, and the mount's target.
	Program string `json:"program"`
	// Paths lists every path that refers to the mounted tree. A path that is not on the node's own file
	// system starts with a scheme instead of a slash, as in "nfs:server/export".
	Paths []string `json:"paths"`
	// info identifies the directory itself, in case the host has mounted it at several paths. It may be
	// nil.
	info os.FileInfo
	// local is set if the storage is known to belong to this node alone.
	local bool
}

// IsSharedWithReplacement reports whether a task's replacement on another node may be able to write to the same files. A
// global task has no such replacement.
func IsSharedWithReplacement(t *clusterpb.Task, mounts []Mount) bool {
	return t.GetSlotNodeId() == "" && slices.ContainsFunc(mounts, func(w Mount) bool { return !w.local })
}

// isSharedPath reports whether an element of Mount.Paths is an export, a block device, or a path on a network or cluster
// file system.
func isSharedPath(p string) bool {
	if !path.IsAbs(p) {
		return !strings.HasPrefix(p, "volume:")
	}
	var stat unix.Statfs_t
	if err := unix.Statfs(p, &stat); err != nil {
		return !os.IsNotExist(err)
	}
	const gfs2, gpfs, lustre = 0x01161970, 0x47504653, 0x0bd00bd0
	return slices.Contains([]uint32{
		unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC,
		unix.V9FS_MAGIC, unix.AFS_FS_MAGIC, unix.AFS_SUPER_MAGIC, unix.OCFS2_SUPER_MAGIC, gfs2, gpfs, lustre,
	}, uint32(stat.Type))
}

// Overlaps reports whether the two mounts have files in common.
func (w Mount) Overlaps(other Mount) bool {
	for _, a := range w.Paths {
		if slices.ContainsFunc(other.Paths, func(b string) bool { return containsPath(a, b) || containsPath(b, a) }) {
			return true
		}
	}
	return os.SameFile(w.info, other.info)
}

// containsPath reports whether the clean path p is dir or below it.
func containsPath(dir, p string) bool {
	return strings.HasPrefix(p+"/", strings.TrimSuffix(dir, "/")+"/")
}

// Locator returns the directory of a named volume and the spec that the volume was created with.
type Locator func(*clusterpb.VolumeSpec) (dir string, actual *clusterpb.VolumeSpec)

// Of returns the writable volumes and bind mounts of containers. locate may be nil.
func Of(containers []*clusterpb.ContainerSpec, locate Locator) []Mount {
	var written []Mount
	for _, c := range containers {
		for _, m := range c.GetMounts() {
			if m.GetReadOnly() {
				continue
			}
			w := volumeMount(m, locate)
			if b := m.GetBind(); b != nil {
				w = Mount{Name: "bind mount " + b.GetSource(), Paths: []string{path.Clean(b.GetSource())}}
			}
			if len(w.Paths) > 0 {
				w.Program = program(c, m)
				written = append(written, w)
			}
		}
	}
	if len(written) == 0 {
		return nil
	}
	resolved := make(chan []Mount, 1)
	go func() { resolved <- followLinks(written) }()
	select {
	case list := <-resolved:
		return list
	case <-time.After(resolveTimeout):
		return written
	}
}

// Containers returns the containers of a task that have mounts, with their templates expanded.
func Containers(t *clusterpb.Task, node template.Node) (list []*clusterpb.ContainerSpec) {
	for i, c := range t.GetSpec().GetContainers() {
		if len(c.GetMounts()) == 0 {
			continue
		}
		// A container whose templates cannot be expanded is rejected and mounts nothing.
		if expanded, err := spec.Expand(pod.Narrow(t, i), node); err == nil {
			list = append(list, pod.Main(expanded.GetSpec()))
		}
	}
	return list
}

// program returns the value of Mount.Program. It is a hash, because a command line may contain a password.
func program(c *clusterpb.ContainerSpec, m *clusterpb.Mount) string {
	name, _, _ := strings.Cut(c.GetImage(), "@")
	name, _, _ = strings.Cut(path.Base(name), ":")
	words := []string{name, spec.MountPath(m)}
	if command := slices.Concat(c.GetCommand(), c.GetArgs()); !runsDefault(name, command) {
		words = append(words, command...)
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", words)))
}

// runsDefault reports whether a command only passes options to an image's main program, as "-c port=1" and
// "postgres -c port=1" do.
func runsDefault(image string, command []string) bool {
	if len(command) > 0 && slices.Contains([]string{image, image + "d", image + "-server"}, path.Base(command[0])) {
		command = command[1:]
	}
	return len(command) == 0 || strings.HasPrefix(command[0], "-")
}

// volumeMount returns the paths of a volume mount. There are none for other mounts, and for an
// anonymous volume on the node's disk.
func volumeMount(m *clusterpb.Mount, locate Locator) Mount {
	v, subpath := m.GetVolume().GetVolume(), m.GetVolume().GetSubpath()
	w := Mount{Volume: v.GetName(), Name: "volume " + cmp.Or(v.GetName(), "at "+m.GetTarget())}
	if v.GetName() != "" {
		dir := "volume:" + v.GetName()
		if locate != nil {
			dir, v = locate(v)
		}
		w.Paths = append(w.Paths, path.Join(dir, subpath))
		if subpath != "" && !volume.IsExternal(v) && path.IsAbs(dir) {
			// The runtime resolves the links of a subpath within the volume.
			if target, err := continuity.RootPath(dir, subpath); err == nil {
				w.Paths = append(w.Paths, target)
			}
		}
	}
	if device := devicePath(v.GetOptions()); device != "" {
		w.Paths = append(w.Paths, path.Join(device, subpath))
	}
	return w
}

// devicePath returns the storage behind a volume with these options: a directory, an export or a block device. It
// returns "" if there is none. Volumes with different names can share that storage.
func devicePath(options map[string]string) string {
	device, flags := options["device"], strings.Split(options["o"], ",")
	switch {
	case slices.Contains(flags, "bind") || slices.Contains(flags, "rbind"):
		return device
	case !strings.Contains(device, "/"): // such as tmpfs: each mount is a new file system
		return ""
	case strings.HasPrefix(options["type"], "nfs"):
		server, export, _ := strings.Cut(device, ":/")
		for _, flag := range flags {
			if addr, ok := strings.CutPrefix(flag, "addr="); ok {
				server = cmp.Or(server, addr)
			}
		}
		return "nfs:" + server + "/" + export
	}
	return "device:" + device
}

// followLinks adds the targets of symbolic links, and drops mounts of sockets, pipes and
// character devices, which store no data.
func followLinks(written []Mount) (list []Mount) {
	for _, w := range written {
		w.local = !slices.ContainsFunc(w.Paths, isSharedPath)
		aliases := slices.Clone(w.Paths)
		for _, p := range w.Paths {
			if !path.IsAbs(p) {
				continue
			}
			if target, err := filepath.EvalSymlinks(p); err == nil {
				aliases = append(aliases, target)
				w.info, _ = os.Stat(target) // nil if it was removed meanwhile
			}
		}
		if w.Paths = aliases; w.info == nil || w.info.Mode()&(os.ModeSocket|os.ModeNamedPipe|os.ModeCharDevice) == 0 {
			list = append(list, w)
		}
	}
	return list
}
