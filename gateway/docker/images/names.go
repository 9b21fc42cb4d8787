package images

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	dockerimage "github.com/moby/moby/api/types/image"
	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

func (a api) tag(ctx context.Context, c *rest.Call) error {
	name, err := reference(c.Query.Get("repo"), c.Query.Get("tag"))
	if err != nil {
		return err
	}
	if name.FamiliarName() == digest.Canonical.String() {
		return rest.Invalidf("refusing to create an ambiguous tag using digest algorithm as name")
	}
	if _, err := a.node.TagImage(ctx, &controlpb.TagImageRequest{Image: c.Name, Name: name.Familiar()}); err != nil {
		return rest.Missing(err, "image", c.Name)
	}
	return c.Status(http.StatusCreated)
}

func (a api) remove(ctx context.Context, c *rest.Call) error {
	if strings.TrimSpace(c.Name) == "" {
		return rest.Invalidf("image name cannot be blank")
	}
	if err := a.checkRemoval(ctx, c); err != nil {
		return err
	}
	r, err := a.node.RemoveImage(ctx, &controlpb.RemoveImageRequest{Image: c.Name, Force: c.Bool("force"), KeepMultipleTags: true})
	if errdefs.IsFailedPrecondition(err) && !rest.IsNoManager(err) {
		return rest.Errorf(http.StatusConflict, "conflict: %s", rest.ErrorOf(err).Message) // clients match on the prefix, which ErrorOf removes
	}
	if err != nil {
		return rest.Missing(err, "image", c.Name)
	}
	return c.JSON(http.StatusOK, deletions(r))
}

// checkRemoval rejects the removal of only some of an image's platforms, because the node can only remove all platforms
// together.
func (a api) checkRemoval(ctx context.Context, c *rest.Call) error {
	wanted, _ := platforms.ParseAll(platformsOf(c)) // already checked
	if len(wanted) == 0 {
		return nil
	}
	d, err := client.DescribeImage(ctx, a.node, c.Name)
	if err != nil || len(d.Names) == 0 {
		return rest.Missing(err, "image", c.Name)
	}
	for _, m := range manifests(d.Names[0]) {
		if m.Available && m.ImageData != nil && !platforms.Any(wanted...).Match(m.ImageData.Platform) {
			return rest.Invalidf("image %s is also stored for %s, and its platforms can only be removed together", c.Name, platforms.Format(m.ImageData.Platform))
		}
	}
	return nil
}

func deletions(r *controlpb.RemoveImageResponse) (list []dockerimage.DeleteResponse) {
	for _, name := range r.GetUntagged() {
		list = append(list, dockerimage.DeleteResponse{Untagged: image.Familiar(name)})
	}
	for _, id := range r.GetDeleted() {
		list = append(list, dockerimage.DeleteResponse{Deleted: id})
	}
	return list
}

func (a api) prune(ctx context.Context, c *rest.Call) error {
	filters, err := c.Filters("dangling", "label", "label!", "until")
	if err != nil {
		return err
	}
	var deleted []dockerimage.DeleteResponse
	reclaimed, err := client.PruneImages(ctx, a.node, filters, time.Now(), func(r *controlpb.RemoveImageResponse) {
		deleted = append(deleted, deletions(r)...)
	})
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, dockerimage.PruneReport{ImagesDeleted: deleted, SpaceReclaimed: uint64(reclaimed)})
}
