package stackplan

import (
	"context"

	"github.com/containerd/errdefs"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

// OwnedVolumes returns the external volumes that carry the stack's label. Older managers reject a deploy request that
// lists any external volume. A request therefore lists only the external volumes that this function returns. There are
// usually none, so most deploys still work with older managers.
func OwnedVolumes(ctx context.Context, volumes controlpb.VolumeServiceClient, name string, external []string) (owned []string, err error) {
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
