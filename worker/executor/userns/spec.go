package userns

import (
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// pingGroups is the sysctl that specifies which groups may send pings.
const pingGroups = "net.ipv4.ping_group_range"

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
	if _, err := fmt.Sscan(s.Linux.Sysctl[pingGroups], &first, &last); err == nil { // the kernel rejects unmapped groups
		s.Linux.Sysctl[pingGroups] = fmt.Sprint(first, min(last, size-1))
	}
	for i, m := range s.Mounts {
		if m.Type == "bind" && !slices.Contains(unmapped, m.Destination) {
			s.Mounts[i].Options = append(slices.Clip(m.Options), "ridmap")
		}
	}
}
