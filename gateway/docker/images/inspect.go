package images

import (
	"context"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	dockerimage "github.com/moby/moby/api/types/image"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/image"
)

// describe treats a malformed image name as not found, because "docker inspect" tries services and
// nodes only after a 404.
func (a api) describe(ctx context.Context, name string) (client.ImageDescription, error) {
	d, err := client.DescribeImage(ctx, a.node, name)
	if _, malformed := image.Parse(name); malformed != nil && errdefs.IsInvalidArgument(err) {
		err = errdefs.ErrNotFound
	}
	return d, rest.Missing(err, "image", name)
}

func (a api) inspect(ctx context.Context, c *rest.Call) error {
	d, err := a.describe(ctx, c.Name)
	if err != nil {
		return err
	}
	out := dockerimage.InspectResponse{
		ID: d.Digest, RepoTags: d.RepoTags, RepoDigests: d.RepoDigests, Size: d.SizeBytes, Author: d.Author, Config: &d.Config,
		Os: d.OS, OsVersion: d.OSVersion, Architecture: d.Architecture, Variant: d.Variant, RootFS: dockerimage.RootFS{Type: d.RootFS.Type},
	}
	if d.Created != nil {
		out.Created = d.Created.Format(time.RFC3339Nano)
	}
	for _, layer := range d.RootFS.DiffIDs {
		out.RootFS.Layers = append(out.RootFS.Layers, layer.String())
	}
	return c.JSON(http.StatusOK, out)
}

func (a api) history(ctx context.Context, c *rest.Call) error {
	d, err := a.describe(ctx, c.Name)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, append([]dockerimage.HistoryResponseItem{}, d.Steps()...))
}
