package volumes

import (
	"context"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"

	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/gateway/docker/rest"
)

// list returns an empty list instead of an error if a worker cannot list its volumes, because Portainer's agent
// requests the list from every node, including workers, and merges the results.
func (a api) list(ctx context.Context, c *rest.Call) error {
	known := catalog.VolumeFilters()
	f, err := rest.FiltersOf(c, known)
	if err != nil {
		return err
	}
	resp := volume.ListResponse{Volumes: []volume.Volume{}}
	a.conn.Warn = func(warning string) { resp.Warnings = append(resp.Warnings, warning) }
	all, err := a.volumes.List(ctx)
	if rest.IsNoManager(err) {
		resp.Warnings = []string{"this node is not a manager, and only managers list volumes"}
	} else if err != nil {
		return err
	}
	for _, v := range all {
		if !v.GetVolume().GetRemoved() && filter.Selected(known, f, v) {
			resp.Volumes = append(resp.Volumes, v.Docker())
		}
	}
	return c.JSON(http.StatusOK, resp)
}

func (a api) inspect(ctx context.Context, c *rest.Call) error {
	v, err := a.get(ctx, c.Name)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, v.Docker())
}

// get treats a removed volume as not found, even if nodes still have copies.
func (a api) get(ctx context.Context, name string) (catalog.Volume, error) {
	v, err := a.volumes.Get(ctx, name)
	if v.GetVolume().GetRemoved() {
		err = errdefs.ErrNotFound
	}
	return v, rest.Missing(err, "volume", name)
}
