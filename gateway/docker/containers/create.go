package containers

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/gateway/docker/internal/runspec"
	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func (l lifecycleAPI) create(ctx context.Context, c *rest.Call) error {
	var request runspec.Request
	if err := c.Decode(&request); err != nil {
		return err
	}
	if err := checkImageAndCommand(c, request); err != nil {
		return err
	}
	if request.Entrypoint != nil && len(request.Entrypoint) == 0 && len(request.Cmd) == 0 {
		// In Docker, an empty Entrypoint list clears the image's entrypoint but keeps the image's command. A spec
		// cannot express that, so copy the image's command into the request.
		d, err := client.DescribeImagePlatform(ctx, controlpb.NewImageServiceClient(l.shared.conn), request.Image, c.Query.Get("platform"))
		if err != nil {
			return rest.Missing(err, "image", withTag(request.Image))
		}
		request.Cmd = d.Config.Cmd
	}
	if request.HostConfig.IpcMode == "" && c.Version < 40 {
		request.HostConfig.IpcMode = container.IPCModeShareable // the default of those versions
	}
	spec, warnings, err := runspec.Convert(request)
	if err != nil {
		return err
	}
	spec.Platform = c.Query.Get("platform")
	if err := catalog.NewNetworks(l.shared.conn).Prepare(ctx, spec.GetEndpoints()...); err != nil {
		return err
	}
	r, err := l.node.CreateContainer(ctx, &standalonepb.CreateContainerRequest{Name: strings.TrimPrefix(c.Query.Get("name"), "/"), Spec: spec})
	if errdefs.IsNotFound(err) && l.imageIsMissing(ctx, request.Image) {
		return rest.Missing(err, "image", withTag(request.Image)) // this message makes clients pull the image
	}
	if err != nil {
		return conflictOf(err)
	}
	return c.JSON(http.StatusCreated, container.CreateResponse{ID: r.GetContainerId(), Warnings: append([]string{}, c.Warnings(slices.Concat(warnings, r.GetWarnings())...)...)})
}

// checkImageAndCommand rejects, with Docker's messages, a request whose image cannot be looked up. The message for a
// request without a configuration is left to [runspec.Convert].
func checkImageAndCommand(c *rest.Call, r runspec.Request) error {
	var sent struct{ Image *string }
	body, _ := c.Body()             // already read
	_ = json.Unmarshal(body, &sent) // already checked
	switch _, err := reference.ParseAnyReference(r.Image); {
	case sent.Image == nil || err == nil:
		return nil
	case r.Image != "":
		return rest.Invalidf("%v", err)
	case len(r.Entrypoint)+len(r.Cmd) == 0:
		return rest.Invalidf("no image and no command specified")
	}
	return rest.Invalidf("no image specified")
}

func (l lifecycleAPI) imageIsMissing(ctx context.Context, name string) bool {
	_, err := controlpb.NewImageServiceClient(l.shared.conn).GetImage(ctx, &controlpb.GetImageRequest{Image: name})
	return errdefs.IsNotFound(err)
}

// withTag adds the default tag to an image name that has neither a tag nor a digest.
func withTag(name string) string {
	if _, err := image.Parse(name); err != nil || strings.Contains(name[strings.LastIndex(name, "/")+1:], ":") {
		return name
	}
	return name + ":latest"
}
