package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	dockerimage "github.com/moby/moby/api/types/image"

	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/chunk"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

// ImageDescription is everything that a node reports about one image.
type ImageDescription struct {
	dockerspec.DockerOCIImage
	Digest                string
	RepoTags, RepoDigests []string
	// SizeBytes and LayerBytes measure the content as stored, not unpacked.
	SizeBytes  int64
	LayerBytes []int64
}

// DescribeImage queries a node for the image with the given reference or ID.
func DescribeImage(ctx context.Context, node controlpb.ImageServiceClient, name string) (ImageDescription, error) {
	r, err := node.GetImage(ctx, &controlpb.GetImageRequest{Image: name})
	if err != nil {
		return ImageDescription{}, err
	}
	if len(r.GetImages()) == 0 {
		return ImageDescription{}, fmt.Errorf("image %q has just been removed: %w", name, errdefs.ErrNotFound)
	}
	first := r.GetImages()[0]
	d := ImageDescription{Digest: first.GetDigest(), SizeBytes: first.GetSizeBytes(), LayerBytes: r.GetLayerBytes()}
	d.RepoTags, d.RepoDigests = human.ImageNames(r.GetImages(), d.Digest)
	if err := json.Unmarshal(r.GetConfig(), &d.DockerOCIImage); err != nil {
		return ImageDescription{}, fmt.Errorf("image %q: parse its config: %w", name, err)
	}
	return d, nil
}

// Steps returns the steps that built the image, the last one first. A layer that the
// image's history does not mention is a step too.
func (d ImageDescription) Steps() (steps []dockerimage.HistoryResponseItem) {
	const noID = "<missing>" // as in Docker, only the last step has an image ID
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

// LoadImage sends an archive to a node, until ctx is done. Each call of the returned function yields
// the node's next progress report, or io.EOF once the images are loaded. After any other error, a
// Read on the input may still be in progress.
func LoadImage(ctx context.Context, node controlpb.ImageServiceClient, in io.Reader) (progress func() (*controlpb.ImageProgress, error), err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	stream, err := node.LoadImage(ctx)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		err := chunk.Copy(func(data []byte) error { return stream.Send(&controlpb.LoadImageRequest{Data: data}) }, in)
		if err != nil && !errors.Is(err, io.EOF) { // after io.EOF, the response carries the node's error
			cancel(fmt.Errorf("read: %w", err))
		}
		_ = stream.CloseSend()
	}()
	return func() (*controlpb.ImageProgress, error) {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			<-sent // read the input to its end
		} else if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return r.GetProgress(), err
	}, nil
}

// PushNotice returns a warning if only one platform of an image was pushed, and "" if the entire
// image was.
func PushNotice(ctx context.Context, node controlpb.ImageServiceClient, pushed *clusterpb.NodeImage) string {
	d, err := DescribeImage(ctx, node, pushed.GetName())
	if err != nil || d.Digest == pushed.GetDigest() {
		return ""
	}
	return fmt.Sprintf("%s was pushed for %s/%s only: no other platform is stored on this node", image.Familiar(pushed.GetName()), d.OS, d.Architecture)
}

// FindImages returns the images of a node that match the shell pattern in args, if there is one. It
// also applies the filters of [filter.Images] whose Match is nil.
func FindImages(ctx context.Context, node controlpb.ImageServiceClient, args []string, f filter.Values, now time.Time) ([]*controlpb.LocalImage, error) {
	return filter.SelectImages(func() ([]*controlpb.LocalImage, error) { return ListImages(ctx, node) }, args, f, now)
}
