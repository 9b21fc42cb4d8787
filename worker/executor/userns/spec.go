package userns

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// pingGroups is the sysctl that specifies which groups may send pings.
const pingGroups = "net.ipv4.ping_group_range"

// idmapOption makes runc idmap a mount and its submounts.
const idmapOption = "ridmap"

func (ns *Namespace) mapping() []specs.LinuxIDMapping {
	return []specs.LinuxIDMapping{{HostID: ns.Root, Size: size}}
}

// SnapshotOpts returns options that mount an image's layers with the namespace's IDs, without
// copying them. It returns nil for a nil Namespace.
func (ns *Namespace) SnapshotOpts() []snapshots.Opt {
	if ns == nil {
		return nil
	}
	return []snapshots.Opt{client.WithUserNSRemapperLabels(ns.mapping(), ns.mapping())}
}

// Apply puts a container into the namespace; a nil Namespace changes nothing. Bind mounts are idmapped,
// unless their destination is in the unmapped list. Files therefore have the same owners in the container
// as on disk, regardless of the task's ID range.
func (ns *Namespace) Apply(s *specs.Spec, unmapped []string) {
	if ns == nil {
		return
	}
	s.Linux.Namespaces = append(s.Linux.Namespaces, specs.LinuxNamespace{Type: specs.UserNamespace, Path: ns.path})
	s.Linux.UIDMappings, s.Linux.GIDMappings = ns.mapping(), ns.mapping()
	var first, last int64
	// Limit the range to the mapped groups, because the kernel rejects unmapped groups.
	if _, err := fmt.Sscan(s.Linux.Sysctl[pingGroups], &first, &last); err == nil {
		s.Linux.Sysctl[pingGroups] = fmt.Sprint(first, min(last, size-1))
	}
	for i, m := range s.Mounts {
		if m.Type == "bind" && !slices.Contains(unmapped, m.Destination) {
			s.Mounts[i].Options = append(slices.Clip(m.Options), idmapOption)
		}
	}
}

// Check returns an error if the kernel cannot idmap one of the mounts that [Namespace.Apply] has marked. Support depends
// on the file system and the kernel's version, so Check tries each mount. A nil Namespace needs no support.
func (ns *Namespace) Check(s *specs.Spec) error {
	if ns == nil {
		return nil
	}
	users, err := os.Open(ns.path)
	if err != nil {
		return fmt.Errorf("open user namespace: %w", err)
	}
	defer users.Close()
	for _, m := range s.Mounts {
		// runc reports any other error.
		if slices.Contains(m.Options, idmapOption) && errors.Is(idmap(m.Source, users), unix.EINVAL) {
			return errNoIdmap(m)
		}
	}
	return nil
}

// idmap idmaps a detached copy of a mount, and discards it.
func idmap(source string, users *os.File) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil // this error is unrelated to idmap support
	}
	defer unix.Close(tree)
	return unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(users.Fd())})
}

func errNoIdmap(m specs.Mount) error {
	remedy := "its file system does not support idmapped mounts"
	var fs unix.Statfs_t
	if unix.Statfs(m.Source, &fs) == nil && fs.Type == unix.TMPFS_MAGIC {
		remedy = "for secrets, configs and other files on a tmpfs, use Linux 6.3 or later"
	}
	return fmt.Errorf("the service requests a user namespace, but this node cannot idmap %s: %s: %w", m.Destination, remedy, errdefs.ErrInvalidArgument)
}
