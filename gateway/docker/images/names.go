package images

import (
	"cmp"
	"context"
	"net/http"
	"time"

	dockerimage "github.com/moby/moby/api/types/image"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

func (a api) tag(ctx context.Context, c *rest.Call) error {
	name, err := reference(c.Query.Get("repo"), c.Query.Get("tag"))
	if err != nil {
		return err
	}
	if _, err := a.node.TagImage(ctx, &controlpb.TagImageRequest{Image: c.Name, Name: name.Familiar()}); err != nil {
		return rest.Missing(err, "image", c.Name)
	}
	return c.Status(http.StatusCreated)
}

func (a api) remove(ctx context.Context, c *rest.Call) error {
	r, err := a.node.RemoveImage(ctx, &controlpb.RemoveImageRequest{Image: c.Name, Force: c.Bool("force")})
	if err != nil {
		return rest.Missing(err, "image", c.Name)
	}
	return c.JSON(http.StatusOK, deletions(r))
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

// prune tries to remove each image that the filters select. The node rejects the removal of an
// image that a container or a service needs.
func (a api) prune(ctx context.Context, c *rest.Call) error {
	filters, err := c.Filters("dangling", "label", "label!", "until")
	if err != nil {
		return err
	}
	fits, err := filter.Prune(filters, time.Now())
	keepTagged, errDangling := filter.Bool(filters, "dangling", true)
	if err := cmp.Or(err, errDangling); err != nil {
		return err
	}
	all, err := client.ListImages(ctx, a.node)
	if err != nil {
		return err
	}
	var report dockerimage.PruneReport
	for _, i := range summaries(all) {
		if keepTagged && len(i.RepoTags) > 0 || !fits(i.Labels, time.Unix(i.Created, 0)) {
			continue
		}
		name := i.ID
		if keepTagged {
			// Remove the image by digest reference, which the node rejects if the image has since been
			// tagged.
			name = i.RepoDigests[0]
		}
		switch r, err := a.node.RemoveImage(ctx, &controlpb.RemoveImageRequest{Image: name}); {
		case err == nil:
			report.ImagesDeleted = append(report.ImagesDeleted, deletions(r)...)
			report.SpaceReclaimed += uint64(i.Size)
		case !filter.LostRace(err):
			return err
		}
	}
	return c.JSON(http.StatusOK, report)
}
