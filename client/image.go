package client

import (
	"cmp"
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
	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/image/layersize"
	"github.com/muster/muster/internal/image/thintar"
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
	// Parent is the ID of the image that a committed image is based on.
	Parent string `json:"-"`
	// Names has the node's entry for each name of the image.
	Names []*controlpb.LocalImage `json:"-"`
}

// DescribeImage queries a node for the image with the given reference or ID.
func DescribeImage(ctx context.Context, node controlpb.ImageServiceClient, name string) (ImageDescription, error) {
	return DescribeImagePlatform(ctx, node, name, "")
}

// DescribeImagePlatform is like [DescribeImage] for a platform. If the platform is empty, the node's own platform is
// preferred.
func DescribeImagePlatform(ctx context.Context, node controlpb.ImageServiceClient, name, platform string) (ImageDescription, error) {
	r, err := node.GetImage(ctx, &controlpb.GetImageRequest{Image: name, Platform: platform})
	if err != nil {
		return ImageDescription{}, err
	}
	if len(r.GetImages()) == 0 {
		return ImageDescription{}, fmt.Errorf("image %q has just been removed: %w", name, errdefs.ErrNotFound)
	}
	first := r.GetImages()[0]
	d := ImageDescription{Digest: first.GetDigest(), SizeBytes: first.GetSizeBytes(), LayerBytes: r.GetLayerBytes(), Names: r.GetImages()}
	d.RepoTags, d.RepoDigests = human.ImageNames(r.GetImages(), d.Digest)
	config := struct {
		*dockerspec.DockerOCIImage
		Parent *string
	}{&d.DockerOCIImage, &d.Parent}
	if err := json.Unmarshal(r.GetConfig(), &config); err != nil {
		return ImageDescription{}, fmt.Errorf("image %q: parse its config: %w", name, err)
	}
	return d, nil
}

// ImageInspection is Docker's description of an image.
type ImageInspection struct {
	dockerimage.InspectResponse
	// Parent was removed in API 1.52, but older clients read it.
	Parent string
}

// Id returns ID. Docker templates use this spelling.
func (i ImageInspection) Id() string { return i.ID }

// Inspect returns the description in Docker's format.
func (d ImageDescription) Inspect() ImageInspection {
	out := dockerimage.InspectResponse{
		ID: d.Digest, RepoTags: d.RepoTags, RepoDigests: d.RepoDigests, Size: d.SizeBytes, Author: d.Author, Config: &d.Config,
		Os: d.OS, OsVersion: d.OSVersion, Architecture: d.Architecture, Variant: d.Variant, RootFS: dockerimage.RootFS{Type: d.RootFS.Type},
	}
	if d.Created != nil {
		out.Created = d.Created.Format(time.RFC3339Nano)
	}
	if len(d.History) > 0 {
		out.Comment = d.History[len(d.History)-1].Comment
	}
	for _, layer := range d.RootFS.DiffIDs {
		out.RootFS.Layers = append(out.RootFS.Layers, layer.String())
	}
	for _, i := range d.Names {
		if at := i.GetTaggedAt(); at != nil && at.AsTime().After(out.Metadata.LastTagTime) {
			out.Metadata.LastTagTime = at.AsTime()
		}
	}
	return ImageInspection{out, d.Parent}
}

// Steps returns the steps that built the image, the last one first. If the image's history omits a layer, Steps
// adds a step for that layer.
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
	return LoadImageWith(ctx, node, in, LoadOptions{})
}

// LoadOptions are the options of [LoadImageWith].
type LoadOptions struct {
	// Platforms selects the images to load. Empty selects those that the node can run.
	Platforms []string
	// SkipStored omits the layers that the node already has. It costs one round trip per layer.
	SkipStored bool
}

// LoadImageWith is like [LoadImage], with options.
func LoadImageWith(ctx context.Context, node controlpb.ImageServiceClient, in io.Reader, o LoadOptions) (progress func() (*controlpb.ImageProgress, error), err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	stream, err := node.LoadImage(ctx)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		err := chunk.Send(func(data []byte) error {
			return stream.Send(&controlpb.LoadImageRequest{Data: data, Platforms: o.Platforms})
		}, func(w io.Writer) error { return writeArchive(ctx, node, w, in, o.SkipStored) })
		// io.EOF means that the node has ended the call. The response then carries the node's error.
		if err != nil && !errors.Is(err, io.EOF) {
			cancel(fmt.Errorf("read: %w", err))
			return // skip CloseSend, which would let the node load a partial archive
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

func writeArchive(ctx context.Context, node controlpb.ImageServiceClient, w io.Writer, in io.Reader, skipStored bool) error {
	if !skipStored {
		_, err := io.Copy(w, in)
		return err
	}
	return thintar.Shrink(w, in, func(d digest.Digest) bool {
		// If the lookup fails, send the blob anyway. If the error persists, the load itself reports it.
		r, _ := node.FindBlobs(ctx, &controlpb.FindBlobsRequest{Digests: []string{d.String()}})
		return len(r.GetDigests()) > 0
	})
}

// PushNotice returns a warning if only one platform of an image was pushed. It returns "" if the entire image was
// pushed.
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

// PruneImages removes the unused images that Docker's prune filters select, and calls the "removed" callback for
// each image. Unless the filter "dangling" is false, it removes only untagged images. It returns the size of the
// removed images in bytes, without the layers that other images still use.
func PruneImages(ctx context.Context, node controlpb.ImageServiceClient, f filter.Values, now time.Time, removed func(*controlpb.RemoveImageResponse)) (int64, error) {
	fits, err := filter.Prune(f, now)
	untaggedOnly, errDangling := filter.Bool(f, "dangling", true)
	if err := cmp.Or(err, errDangling); err != nil {
		return 0, err
	}
	all, err := ListImages(ctx, node)
	if err != nil {
		return 0, err
	}
	seen, gone := make(map[string]bool), make(map[string]bool)
	reclaimed := func() int64 {
		return layersize.Freed(layersize.Distinct(all), func(i *controlpb.LocalImage) bool { return gone[i.GetDigest()] })
	}
	for _, i := range all {
		if seen[i.GetDigest()] || i.GetUsedBy() > 0 || !fits(i.GetLabels(), i.GetCreatedAt().AsTime()) {
			continue
		}
		seen[i.GetDigest()] = true
		if tags, _ := human.ImageNames(all, i.GetDigest()); untaggedOnly && len(tags) > 0 {
			continue
		}
		// The node rejects the removal of an image that a container or a service needs.
		switch r, err := node.RemoveImage(ctx, &controlpb.RemoveImageRequest{Image: i.GetDigest(), UntaggedOnly: untaggedOnly}); {
		case err == nil:
			removed(r)
			gone[i.GetDigest()] = true
		case !filter.LostRace(err):
			return reclaimed(), err
		}
	}
	return reclaimed(), nil
}

// RegistryTags returns a reference for each tag that a repository has in its registry.
func RegistryTags(ctx context.Context, node controlpb.ImageServiceClient, repository, auth string) (names []string, err error) {
	r, err := node.ListRegistryTags(ctx, &controlpb.ListRegistryTagsRequest{Repository: repository, RegistryAuth: auth})
	if err == nil && len(r.GetTags()) == 0 {
		err = fmt.Errorf("repository %q has no tags: %w", repository, errdefs.ErrNotFound)
	}
	for _, tag := range r.GetTags() {
		names = append(names, repository+":"+tag)
	}
	return names, err
}
