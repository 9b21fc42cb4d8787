package volume

import (
	"context"
	"time"

	"github.com/muster/muster/internal/wait"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// watch polls a volume until the see callback reports that it is done. The interval starts short and
// grows to one second.
func watch(ctx context.Context, volumes controlpb.VolumeServiceClient, name string, see func(*controlpb.VolumeView) (done bool, err error)) error {
	delays := wait.Exact(50*time.Millisecond, time.Second).WithFactor(1.25)
	for {
		r, err := volumes.GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name})
		if err != nil {
			return err
		}
		if done, err := see(r.GetVolume()); done {
			return err
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return ctx.Err()
		}
	}
}
