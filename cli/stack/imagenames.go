package stack

import (
	"context"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/task/stackplan"
	accesspb "github.com/muster/muster/proto/access/v1"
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
			return true, nil
		}
		if builds && !mayWriteImage(ctx, env, stackplan.DefaultImage(name, key)) && mayWriteImage(ctx, env, scoped) {
			return true, nil
		}
	}
	return false, nil
}

// mayWriteImage returns true if the daemon has no roles, or the check fails. The build then reports any denial.
func mayWriteImage(ctx context.Context, env *command.Env, image string) bool {
	users, err := command.Client(env, accesspb.NewUserServiceClient)()
	if err != nil {
		return true
	}
	r, err := users.CheckAccess(ctx, &accesspb.CheckAccessRequest{Verb: "write", Kind: "image", Name: image})
	return err != nil || r.GetAllowed()
}
