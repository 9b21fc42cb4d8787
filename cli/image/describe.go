package image

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	dockerimage "github.com/moby/moby/api/types/image"

	controlpb "github.com/muster/muster/proto/control/v1"
)

// Description is everything that a node reports about one image.
type Description struct {
	dockerspec.DockerOCIImage
	Digest                string
	RepoTags, RepoDigests []string
	// SizeBytes and LayerBytes measure the content as stored, not unpacked.
	SizeBytes  int64
	LayerBytes []int64
}

// Describe queries a node for the image with the given reference or ID.
func Describe(ctx context.Context, node controlpb.ImageServiceClient, name string) (Description, error) {
	r, err := node.GetImage(ctx, &controlpb.GetImageRequest{Image: name})
	if err != nil {
		return Description{}, err
	}
	if len(r.GetImages()) == 0 {
		return Description{}, fmt.Errorf("image %q has just been removed: %w", name, errdefs.ErrNotFound)
	}
	first := r.GetImages()[0]
	d := Description{Digest: first.GetDigest(), SizeBytes: first.GetSizeBytes(), LayerBytes: r.GetLayerBytes()}
	d.RepoTags, d.RepoDigests = Names(r.GetImages(), d.Digest)
	if err := json.Unmarshal(r.GetConfig(), &d.DockerOCIImage); err != nil {
		return Description{}, fmt.Errorf("image %q: parse its config: %w", name, err)
	}
	return d, nil
}

// Steps returns the steps that built the image, the last one first. A layer that the
// image's history does not mention is a step too.
func (d Description) Steps() (steps []dockerimage.HistoryResponseItem) {
	const noID = "<missing>" // as in Docker: only the last step is an image
	layers := d.LayerBytes
	for _, h := range d.History {
		step := dockerimage.HistoryResponseItem{ID: noID, CreatedBy: h.CreatedBy, Comment: h.Comment}
		if h.Created != nil {
			step.Created = max(0, h.Created.Unix())
		}
		if !h.EmptyLayer && len(layers) > 0 {
			step.Size, layers = layers[0], layers[1:]
		}
		steps = append(steps, step)
	}
	for _, size := range layers {
		steps = append(steps, dockerimage.HistoryResponseItem{ID: noID, Size: size})
	}
	if slices.Reverse(steps); len(steps) > 0 {
		steps[0].ID, steps[0].Tags = d.Digest, d.RepoTags
	}
	return steps
}
