package userns

import (
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// pingGroups is the sysctl that says which groups may send pings.
const pingGroups = "net.ipv4.ping_group_range"

func (ns *Namespace) mapping() []specs.LinuxIDMapping {
	return []specs.LinuxIDMapping{{HostID: ns.Root, Size: size}}
}

// SnapshotOpts have an image's layers mounted with the namespace's ids, without a
// copy. A nil Namespace has none.
func (ns *Namespace) SnapshotOpts() []snapshots.Opt {
	if ns == nil {
		return nil
	}
	return []snapshots.Opt{client.WithUserNSRemapperLabels(ns.mapping(), ns.mapping())}
}

// Apply puts a container into the namespace; a nil Namespace changes nothing. Its bind
// mounts are idmapped, except those at the destinations in unmapped: files have the
// same owners inside as on the disk, whichever range the next task gets.
func (ns *Namespace) Apply(s *specs.Spec, unmapped []string) {
	if ns == nil {
		return
	}
	s.Linux.Namespaces = append(s.Linux.Namespaces, specs.LinuxNamespace{Type: specs.UserNamespace, Path: ns.path})
	s.Linux.UIDMappings, s.Linux.GIDMappings = ns.mapping(), ns.mapping()
	var first, last int64
	if _, err := fmt.Sscan(s.Linux.Sysctl[pingGroups], &first, &last); err == nil { // the kernel refuses groups that are not mapped
		s.Linux.Sysctl[pingGroups] = fmt.Sprint(first, min(last, size-1))
	}
	for i, m := range s.Mounts {
		if m.Type == "bind" && !slices.Contains(unmapped, m.Destination) {
			s.Mounts[i].Options = append(slices.Clip(m.Options), "ridmap")
		}
	}
}
