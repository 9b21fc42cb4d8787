package images

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/jsonstream"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

// create pulls or imports an image.
func (a api) create(ctx context.Context, c *rest.Call) error {
	if c.Query.Get("fromImage") == "" && c.Query.Get("fromSrc") != "" {
		return a.importImage(ctx, c)
	}
	ref, err := reference(c.Query.Get("fromImage"), c.Query.Get("tag"))
	auth, authErr := c.RegistryAuth()
	if err = cmp.Or(err, authErr); err != nil {
		return err
	}
	names := []string{ref.Familiar()}
	if ref.Tag == "" && !ref.IsPinned() {
		names, err = client.RegistryTags(ctx, a.node, ref.Familiar(), auth)
	}
	outcome := "Image is up to date" // scripts match on these texts
	for i := 0; err == nil && i < len(names); i++ {
		var changed bool
		if changed, err = a.pull(ctx, c, &controlpb.PullImageRequest{Image: names[i], RegistryAuth: auth, Platform: platformOf(c)}); changed {
			outcome = "Downloaded newer image"
		}
	}
	if err != nil {
		return pullError(err, ref.Familiar())
	}
	return c.Progress(jsonstream.Message{Status: "Status: " + outcome + " for " + ref.Familiar()})
}

// pullError returns a 404 for an image that the registry lacks or hides, with a message that Docker's clients match
// on. Docker Hub responds in the same way for an unknown repository and for a private one.
func pullError(err error, name string) error {
	if call.ReasonOf(err) != call.ReasonImageUnresolved {
		return err
	}
	switch cause := rest.ErrorOf(err).Message; {
	case errdefs.IsNotFound(err):
		return rest.Errorf(http.StatusNotFound, "No such image: %s: %s", name, cause)
	case errdefs.IsPermissionDenied(err):
		return rest.Errorf(http.StatusNotFound, "pull access denied for %s, repository does not exist or may require 'docker login': %s", name, cause)
	default:
		return err
	}
}

// pull pulls one tag or digest, and reports whether the image is new to the node.
func (a api) pull(ctx context.Context, c *rest.Call, r *controlpb.PullImageRequest) (changed bool, err error) {
	ref, _ := image.Parse(r.GetImage())                                                  // already checked
	before, _ := client.DescribeImagePlatform(ctx, a.node, ref.Exact(), r.GetPlatform()) // empty if the image is not present
	stream, err := a.node.PullImage(ctx, r)
	if err != nil {
		return false, err
	}
	layers := &layerDisplay{
		header: jsonstream.Message{ID: cmp.Or(ref.Digest.String(), ref.Tag), Status: "Pulling from " + strings.TrimPrefix(ref.Repository, ref.Registry()+"/")},
		start:  "Pulling fs layer", running: "Downloading", sent: "Download complete", finished: "Pull complete", skipped: "Already exists",
	}
	err = relay(c, progressOf(stream.Recv), func(p *controlpb.ImageProgress) (messages []jsonstream.Message) {
		for _, i := range p.GetImages() {
			if changed = i.GetDigest() != before.Digest; !changed {
				p.Layers = nil
			}
			messages = append(messages, jsonstream.Message{Status: "Digest: " + i.GetDigest()})
		}
		return append(layers.update(p), messages...)
	})
	return changed, err
}

// importImage reads the whole request even after an error, because many clients read nothing until they have sent the
// entire request.
func (a api) importImage(ctx context.Context, c *rest.Call) error {
	defer func() { _, _ = io.Copy(io.Discard, c.Request.Body) }()
	o := &controlpb.ImportOptions{Changes: c.Query["changes"], Message: c.Query.Get("message"), Platform: platformOf(c)}
	if c.Query.Get("repo") != "" {
		name, err := reference(c.Query.Get("repo"), c.Query.Get("tag"))
		if err != nil {
			return err
		}
		o.Name = name.Familiar()
	}
	if source := c.Query.Get("fromSrc"); strings.Contains(source, "://") {
		o.Url = source
	} else if source != "-" {
		o.Url = "http://" + source
	}
	stream, err := a.node.ImportImage(ctx)
	if err != nil {
		return err
	}
	if err = stream.Send(&controlpb.ImportImageRequest{Options: o}); err == nil && o.GetUrl() == "" {
		err = chunk.Copy(func(data []byte) error { return stream.Send(&controlpb.ImportImageRequest{Data: data}) }, c.Request.Body)
	}
	if err != nil && !errors.Is(err, io.EOF) { // after io.EOF, the response carries the node's error
		return err
	}
	r, err := stream.CloseAndRecv()
	if err != nil {
		return err
	}
	return c.Progress(jsonstream.Message{Status: r.GetDigest()})
}

// push sends all tags of the repository unless one is named.
func (a api) push(ctx context.Context, c *rest.Call) error {
	ref, err := reference(c.Name, c.Query.Get("tag"))
	auth, authErr := c.RegistryAuth()
	if err = cmp.Or(err, authErr); err != nil {
		return err
	}
	stream, err := a.node.PushImage(ctx, &controlpb.PushImageRequest{Image: ref.Familiar(), AllTags: ref.Tag == "", RegistryAuth: auth, Platform: platformOf(c)})
	if err != nil {
		return err
	}
	layers := &layerDisplay{
		header: jsonstream.Message{Status: "The push refers to repository [" + ref.Repository + "]"},
		start:  "Preparing", running: "Pushing", finished: "Pushed", skipped: "Layer already exists",
	}
	return relay(c, progressOf(stream.Recv), func(p *controlpb.ImageProgress) []jsonstream.Message {
		messages := layers.update(p)
		for _, i := range p.GetImages() {
			pushed, _ := image.Parse(i.GetName())
			result, _ := json.Marshal(map[string]any{"Tag": pushed.Tag, "Digest": i.GetDigest(), "Size": i.GetSizeBytes()}) // cannot fail
			if notice := client.PushNotice(ctx, a.node, i); notice != "" && platformOf(c) == "" {
				messages = append(messages, jsonstream.Message{Status: notice})
			}
			messages = append(messages,
				jsonstream.Message{Status: fmt.Sprintf("%s: digest: %s size: %d", pushed.Tag, i.GetDigest(), i.GetSizeBytes())},
				jsonstream.Message{Aux: new(json.RawMessage(result))},
			)
		}
		return messages
	})
}

// load reports no progress, because many clients read nothing until they have sent the entire
// archive.
func (a api) load(ctx context.Context, c *rest.Call) error {
	progress, err := client.LoadImageWith(ctx, a.node, c.Request.Body, client.LoadOptions{Platforms: platformsOf(c)})
	if err != nil {
		return err
	}
	err = relay(c, progress, func(p *controlpb.ImageProgress) (messages []jsonstream.Message) {
		for _, i := range p.GetImages() {
			messages = append(messages, jsonstream.Message{Stream: human.LoadedImage(i) + "\n"})
		}
		for _, warning := range p.GetWarnings() {
			messages = append(messages, jsonstream.Message{Stream: "Warning: " + warning + "\n"})
		}
		return messages
	})
	if errdefs.IsInvalidArgument(err) {
		// Start the stream first. Docker reports an invalid archive inside the stream, and docker-py raises
		// ImageLoadError only for an error in the stream.
		c.StartProgress()
	}
	return err
}

func (a api) save(ctx context.Context, c *rest.Call) error {
	names := c.Query["names"]
	if c.Name != "" {
		names = []string{c.Name}
	}
	stream, err := a.node.SaveImages(ctx, &controlpb.SaveImagesRequest{Images: names, Platforms: platformsOf(c)})
	if err != nil {
		return err
	}
	err = c.Tar(chunk.Receive(stream.Recv))
	for i := 0; errdefs.IsNotFound(err) && i < len(names); i++ {
		if _, gone := a.node.GetImage(ctx, &controlpb.GetImageRequest{Image: names[i]}); errdefs.IsNotFound(gone) {
			return rest.Missing(gone, "image", names[i])
		}
	}
	return err
}
