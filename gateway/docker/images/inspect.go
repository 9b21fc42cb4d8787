package images

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	dockerimage "github.com/moby/moby/api/types/image"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

// describe treats a malformed image name as not found, because "docker inspect" tries services and nodes only after the
// image lookup has returned 404.
func (a api) describe(ctx context.Context, name, platform string) (client.ImageDescription, error) {
	d, err := client.DescribeImagePlatform(ctx, a.node, name, platform)
	if _, malformed := image.Parse(name); malformed != nil && errdefs.IsInvalidArgument(err) {
		err = errdefs.ErrNotFound
	}
	return d, missing(err, name)
}

func (a api) inspect(ctx context.Context, c *rest.Call) error {
	d, err := a.describe(ctx, c.Name, platformOf(c))
	if err != nil {
		return err
	}
	out := d.Inspect()
	if out.Descriptor = descriptor(d.Names[0].GetTarget()); c.Bool("manifests") {
		out.Manifests = manifests(d.Names[0])
	}
	for _, m := range manifests(d.Names[0]) {
		if platformOf(c) != "" && m.ImageData != nil && platforms.OnlyStrict(d.Platform).Match(m.ImageData.Platform) {
			out.Descriptor = &m.Descriptor // as in Docker, a platform selects its manifest
			out.Descriptor.Platform = &d.Platform
		}
	}
	return c.JSON(http.StatusOK, out)
}

func (a api) history(ctx context.Context, c *rest.Call) error {
	d, err := a.describe(ctx, c.Name, platformOf(c))
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, append([]dockerimage.HistoryResponseItem{}, d.Steps()...))
}

func (a api) attestations(ctx context.Context, c *rest.Call) error {
	if len(c.Query["platform"]) > 1 {
		return rest.Invalidf("only one platform is allowed")
	}
	stream, err := a.node.ListAttestations(ctx, &controlpb.ListAttestationsRequest{
		Image: c.Name, Platform: platformOf(c), PredicateTypes: c.Query["type"], Statements: c.Bool("statement"),
	})
	if err != nil {
		return err
	}
	list := []dockerimage.AttestationStatement{}
	var statement *json.RawMessage
	for {
		switch r, err := stream.Recv(); {
		case errors.Is(err, io.EOF):
			return c.JSON(http.StatusOK, list)
		case err != nil:
			return missing(err, c.Name)
		case len(r.GetOciDescriptor()) == 0:
			*statement = append(*statement, r.GetData()...)
			list[len(list)-1].Statement = statement
		default:
			var next dockerimage.AttestationStatement
			if err := json.Unmarshal(r.GetOciDescriptor(), &next.Descriptor); err != nil {
				return err
			}
			next.PredicateType = next.Descriptor.Annotations["in-toto.io/predicate-type"]
			list, statement = append(list, next), new(json.RawMessage)
		}
	}
}
