package edit

import (
	"slices"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// mounts defines the flags for the container's mounts.
func (e *Edits) mounts() {
	const forms = ": KEY=VALUE[,...] with the keys type (volume, bind, tmpfs, image or pod), source (a volume name, a host path or an image), target, readonly, " +
		"volume-subpath, volume-nocopy, volume-label, volume-opt, bind-propagation, bind-recursive, bind-create-src, tmpfs-size, tmpfs-mode, tmpfs-opt and image-subpath"
	listFlagWithKey(e, list{"mount", "", "attach a filesystem mount to the container" + forms, "add or replace a mount" + forms, "remove a mount by its target"},
		rejectDuplicates(flags.Mount, "mount target", spec.MountPath),
		func(s *Spec, m *clusterpb.Mount) {
			// A mount with the same target is replaced, so the command is idempotent.
			c := container(s)
			if i := slices.IndexFunc(c.GetMounts(), func(old *clusterpb.Mount) bool { return spec.MountPath(old) == spec.MountPath(m) }); i >= 0 {
				c.Mounts[i] = m
				return
			}
			c.Mounts = append(c.GetMounts(), m)
		}, flags.MountTarget,
		func(s *Spec, target string) {
			c := container(s)
			c.Mounts = slices.DeleteFunc(c.GetMounts(), func(m *clusterpb.Mount) bool { return spec.MountPath(m) == target })
		})
}
