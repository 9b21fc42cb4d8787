package service

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

const (
	maxPlatforms = 256
	// maxPlatform is the maximum length of OS/ARCHITECTURE, in bytes.
	maxPlatform = 64
)

// imageOptions holds the image options of create and update requests.
type imageOptions interface {
	GetResolve() controlpb.ResolveImages
	GetAllowUnresolved() bool
	GetPlatforms() []*clusterpb.Platform
	GetKeepImageVolumes() bool
}

// imagesFor resolves the images of the spec in next, according to o. old is nil for a new service. Warnings about
// failed lookups are stored in the "unresolved" argument.
func (s *Server) imagesFor(
	ctx context.Context, st *state.State, old *clusterpb.Service, next *clusterpb.ServiceSpec, o imageOptions, unresolved *[]string,
) ([]*clusterpb.ResolvedImage, error) {
	if err := checkPlatforms(o.GetPlatforms()); err != nil {
		return nil, err
	}
	policy := &FallbackPolicy{Images: s.Images, Current: old, allowUnresolved: o.GetAllowUnresolved(), restore: make(map[string]string)}
	images, err := Resolve(ctx, policy, st, old, next, o.GetResolve())
	policy.restoreDigests(next)
	*unresolved = policy.Warnings
	if err == nil && o.GetKeepImageVolumes() {
		err = keepImageVolumes(next, images)
	}
	return withPlatforms(images, pod.Main(next.GetTask()).GetImage(), o.GetPlatforms()), err
}

func checkPlatforms(platforms []*clusterpb.Platform) error {
	if len(platforms) > maxPlatforms {
		return fmt.Errorf("%d platforms: at most %d: %w", len(platforms), maxPlatforms, errdefs.ErrInvalidArgument)
	}
	for _, p := range platforms {
		name := p.GetOs() + "/" + p.GetArchitecture()
		if len(name) > maxPlatform || text.CheckLine("platform", name) != nil {
			return fmt.Errorf("platform %s: use one such as linux/amd64: %w", text.Quote(name), errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

// withPlatforms records the platforms of the main image, if any are given.
func withPlatforms(images []*clusterpb.ResolvedImage, main string, platforms []*clusterpb.Platform) []*clusterpb.ResolvedImage {
	if len(platforms) == 0 {
		return images
	}
	was := pod.Resolved(images, main)
	is := &clusterpb.ResolvedImage{Image: main, Pinned: pod.Pinned(images, main), Platforms: platforms, Volumes: was.GetVolumes()}
	return slices.Insert(slices.DeleteFunc(images, func(r *clusterpb.ResolvedImage) bool { return r == was }), 0, is)
}
