package stack

import (
	"context"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

// ownedVolumes returns the external volumes that carry the stack's label. A deploy request lists only these external
// volumes, because older managers reject a request that lists any. The list is usually empty, so most deploys still
// work with those managers.
func ownedVolumes(ctx context.Context, env *command.Env, name string, external []string) (owned []string, err error) {
	if len(external) == 0 {
		return nil, nil
	}
	volumes, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return nil, err
	}
	for _, volume := range external {
		r, err := volumes.GetVolume(ctx, &controlpb.GetVolumeRequest{Name: volume})
		if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(err) {
			return nil, err
		}
		if stack.Of(r.GetVolume().GetVolume().GetSpec()) == name {
			owned = append(owned, volume)
		}
	}
	return owned, nil
}
