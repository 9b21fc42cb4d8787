package service

import (
	"crypto/sha256"
	"fmt"
	"path"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// keepImageVolumes preserves the image volumes that would otherwise be deleted with their task. For each of them, it
// adds a per-slot named volume to the spec.
func keepImageVolumes(want *clusterpb.ServiceSpec, images []*clusterpb.ResolvedImage) error {
	declared := false
	for _, c := range want.GetTask().GetContainers() {
		resolved := pod.Resolved(images, c.GetImage())
		if resolved == nil {
			return fmt.Errorf("image %s is not resolved, so its volumes are unknown: specify them with --mount: %w", c.GetImage(), errdefs.ErrInvalidArgument)
		}
		for _, at := range resolved.GetVolumes() {
			declared = true
			if !spec.ReplacesImageVolume(c, at) {
				v := &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: imageVolumeName(want.GetName(), c.GetName(), at)}}
				c.Mounts = append(c.GetMounts(), &clusterpb.Mount{Target: at, Source: &clusterpb.Mount_Volume{Volume: v}})
			}
		}
	}
	if !declared {
		return fmt.Errorf("image %s declares no volume, or its configuration could not be read: "+
			"specify the paths to keep with --mount: %w", pod.Main(want.GetTask()).GetImage(), errdefs.ErrInvalidArgument)
	}
	return spec.ValidateService(want)
}

var notInName = lazyregexp.New(`[^a-zA-Z0-9]`)

// imageVolumeName returns a volume name that is the same each time the service is created. The hash
// distinguishes paths with the same base name.
func imageVolumeName(service, container, at string) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%s %s %s", service, container, at))
	return fmt.Sprintf("%s-%.32s-%x-{{.Task.Slot}}", service, notInName().ReplaceAllString(path.Base(at), "_"), hash[:3])
}
