package volumes

import (
	"context"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// list returns an empty list on a worker instead of an error, because Portainer's agent merges the
// lists of all nodes.
func (a api) list(ctx context.Context, c *rest.Call) error {
	known := filter.Volumes()
	f, err := rest.FiltersOf(c, known)
	if err != nil {
		return err
	}
	answer := volume.ListResponse{Volumes: []volume.Volume{}}
	all, err := client.ListVolumes(ctx, a.volumes)
	if rest.IsNoManager(err) {
		answer.Warnings = []string{"this node is not a manager, and only managers list volumes"}
	} else if err != nil {
		return err
	}
	for _, v := range all {
		if !v.GetVolume().GetRemoved() && filter.Selected(known, f, v) {
			answer.Volumes = append(answer.Volumes, decode.ShowVolume(v))
		}
	}
	return c.JSON(http.StatusOK, answer)
}

func (a api) inspect(ctx context.Context, c *rest.Call) error {
	v, err := a.get(ctx, c.Name)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, decode.ShowVolume(v))
}

// get treats a removed volume as not found, even if nodes still have copies.
func (a api) get(ctx context.Context, name string) (*controlpb.VolumeView, error) {
	r, err := a.volumes.GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name})
	if r.GetVolume().GetVolume().GetRemoved() {
		err = errdefs.ErrNotFound
	}
	return r.GetVolume(), rest.Missing(err, "volume", name)
}
