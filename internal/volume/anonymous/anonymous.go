// Package anonymous has the rules that managers, nodes and clients share about the anonymous volumes of tasks. See
// worker/volumes/DESIGN.md.
package anonymous

import (
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// Retention is how long a written volume outlasts its task.
const Retention = 24 * time.Hour

// Is reports whether a mount is a writable anonymous volume on the node's disk.
func Is(m *clusterpb.Mount) bool {
	v := m.GetVolume().GetVolume()
	return m.GetVolume() != nil && v.GetName() == "" && !volume.IsExternal(v) && !m.GetReadOnly()
}

// Numbered returns a container's mounts, followed by one for each known volume of its image that they do not cover. The
// index is the number under which a node stores the mount, so it must be the same in every release. It therefore counts
// a volume that a secret or config replaces, which earlier releases mounted.
func Numbered(c *clusterpb.ContainerSpec, images []*clusterpb.ResolvedImage) []*clusterpb.Mount {
	return numbered(c, pod.Resolved(images, c.GetImage()).GetVolumes())
}

func numbered(c *clusterpb.ContainerSpec, imageVolumes []string) []*clusterpb.Mount {
	mounts := slices.Clone(c.GetMounts())
	for _, at := range imageVolumes {
		if !spec.Covers(c.GetMounts(), at) {
			source := &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{}}
			mounts = append(mounts, &clusterpb.Mount{Target: at, Source: source})
		}
	}
	return mounts
}

// Mounts is like [Numbered], but has nil for each volume that a secret or config replaces.
func Mounts(c *clusterpb.ContainerSpec, images []*clusterpb.ResolvedImage) []*clusterpb.Mount {
	return MountsWith(c, pod.Resolved(images, c.GetImage()).GetVolumes())
}

// MountsWith is like [Mounts], for a caller that has read the volumes' paths from the image.
func MountsWith(c *clusterpb.ContainerSpec, imageVolumes []string) []*clusterpb.Mount {
	mounts := numbered(c, imageVolumes)
	for n := len(c.GetMounts()); n < len(mounts); n++ {
		if spec.ReplacesImageVolume(c, mounts[n].GetTarget()) {
			mounts[n] = nil
		}
	}
	return mounts
}

// In reports whether a task has an anonymous volume.
func In(t *clusterpb.TaskSpec, images []*clusterpb.ResolvedImage) bool {
	return slices.ContainsFunc(t.GetContainers(), func(c *clusterpb.ContainerSpec) bool {
		return slices.ContainsFunc(Mounts(c, images), Is)
	})
}

// Of returns the origin of a volume, or nil unless it is anonymous.
func Of(v *controlpb.VolumeView) *clusterpb.AnonymousVolume {
	if len(v.GetHolders()) == 0 {
		return nil
	}
	return v.GetHolders()[0].GetVolume().GetAnonymous()
}

// Describe returns the path and the expiry of an anonymous volume, or "" for another volume.
func Describe(v *controlpb.VolumeView) string {
	origin := Of(v)
	if origin == nil {
		return ""
	}
	description := "anonymous at " + origin.GetTarget()
	if origin.GetExpiresAt() != nil {
		description += ", kept until " + origin.GetExpiresAt().AsTime().Format("2006-01-02 15:04 UTC")
	}
	return description
}
