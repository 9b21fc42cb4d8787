package stack

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
)

// usesScopedImages reports whether a stack's default images are named STACK_SERVICE. A build by a user who may write only
// those names switches the stack to them. It then keeps them for all users, because a deploy without a build would
// otherwise return to an old image. services is as in [stackplan.UseScopedImages].
func usesScopedImages(ctx context.Context, env *command.Env, name string, services map[string]string, builds bool) (bool, error) {
	r, err := getStack(ctx, env, name)
	if err != nil && !errdefs.IsNotFound(err) {
		return false, err
	}
	images := make(map[string]string)
	for _, v := range r.GetServices() {
		s := v.GetService().GetSpec()
		images[s.GetName()] = pod.Main(s.GetTask()).GetImage()
	}
	for key, service := range services {
		scoped := stackplan.ScopedImage(name, key)
		if images[service] == scoped {
			if !builds {
				warnOfIgnoredBuilds(ctx, env, name, services)
			}
			return true, nil
		}
		if builds && !permit.Holds(ctx, env, access.WriteImage, stackplan.DefaultImage(name, key)) && permit.Holds(ctx, env, access.WriteImage, scoped) {
			return true, nil
		}
	}
	return false, nil
}

// warnOfIgnoredBuilds warns if Compose has built a newer image under its default name, which a stack with scoped names does
// not run.
func warnOfIgnoredBuilds(ctx context.Context, env *command.Env, name string, services map[string]string) {
	node, err := env.Images()
	if err != nil {
		return
	}
	images, _ := client.ListImages(ctx, node) // a user who may not see the images has not built them
	for _, key := range slices.Sorted(maps.Keys(services)) {
		if ignored, used := stackplan.DefaultImage(name, key), stackplan.ScopedImage(name, key); isNewer(images, ignored, used) {
			env.Warn(fmt.Sprintf(`image %s is newer than %s, which this stack runs: deploy with --build, or build with "muster compose --compatibility build"`, ignored, used))
		}
	}
}

// isNewer reports whether a name was bound to other content after another name was bound.
func isNewer(images []*controlpb.LocalImage, name, than string) bool {
	find := func(name string) *controlpb.LocalImage {
		ref, _ := image.Parse(name) // an invalid name matches no image
		if i := slices.IndexFunc(images, func(i *controlpb.LocalImage) bool { return i.GetName() == ref.Name() }); i >= 0 {
			return images[i]
		}
		return nil
	}
	a, b := find(name), find(than)
	return b != nil && a.GetDigest() != b.GetDigest() && a.GetTaggedAt().AsTime().After(b.GetTaggedAt().AsTime())
}
