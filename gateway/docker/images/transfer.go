package images

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/moby/moby/api/types/jsonstream"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/chunk"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

func (a api) pull(ctx context.Context, c *rest.Call) error {
	if c.Query.Get("fromSrc") != "" {
		return rest.Unsupportedf("muster does not create images from root file systems; import it elsewhere, then push or load the image")
	}
	ref, err := reference(c.Query.Get("fromImage"), c.Query.Get("tag"))
	auth, authErr := c.RegistryAuth()
	if err = cmp.Or(err, authErr); err != nil {
		return err
	}
	if ref.Tag == "" && !ref.IsPinned() {
		return rest.Unsupportedf("muster does not pull all tags of a repository; specify one, such as %s", image.Familiar(ref.Name()))
	}
	before, _ := client.DescribeImage(ctx, a.node, ref.Exact()) // empty if the image is not present
	stream, err := a.node.PullImage(ctx, &controlpb.PullImageRequest{Image: ref.Familiar(), RegistryAuth: auth})
	if err != nil {
		return err
	}
	bar := jsonstream.Message{ID: ref.FamiliarName(), Status: "Downloading"}
	return relay(c, progressOf(stream.Recv), bar, func(i *clusterpb.NodeImage) []jsonstream.Message {
		outcome := "Downloaded newer image" // scripts match on this text
		if i.GetDigest() == before.Digest {
			outcome = "Image is up to date"
		}
		return []jsonstream.Message{{Status: "Digest: " + i.GetDigest()}, {Status: "Status: " + outcome + " for " + ref.Familiar()}}
	})
}

// push sends all tags of the repository unless one is named.
func (a api) push(ctx context.Context, c *rest.Call) error {
	ref, err := reference(c.Name, c.Query.Get("tag"))
	auth, authErr := c.RegistryAuth()
	if err = cmp.Or(err, authErr); err != nil {
		return err
	}
	stream, err := a.node.PushImage(ctx, &controlpb.PushImageRequest{Image: ref.Familiar(), AllTags: ref.Tag == "", RegistryAuth: auth})
	if err != nil {
		return err
	}
	bar := jsonstream.Message{ID: ref.FamiliarName(), Status: "Pushing"}
	return relay(c, progressOf(stream.Recv), bar, func(i *clusterpb.NodeImage) []jsonstream.Message {
		pushed, _ := image.Parse(i.GetName())
		result, _ := json.Marshal(map[string]any{"Tag": pushed.Tag, "Digest": i.GetDigest(), "Size": i.GetSizeBytes()}) // cannot fail
		var notices []jsonstream.Message
		if notice := client.PushNotice(ctx, a.node, i); notice != "" {
			notices = append(notices, jsonstream.Message{Status: notice})
		}
		return append(notices,
			jsonstream.Message{Status: fmt.Sprintf("%s: digest: %s size: %d", pushed.Tag, i.GetDigest(), i.GetSizeBytes())},
			jsonstream.Message{Aux: new(json.RawMessage(result))},
		)
	})
}

// load reports no progress, because many clients read nothing until they have sent the entire
// archive.
func (a api) load(ctx context.Context, c *rest.Call) error {
	progress, err := client.LoadImage(ctx, a.node, c.Request.Body)
	if err != nil {
		return err
	}
	return relay(c, progress, jsonstream.Message{}, func(i *clusterpb.NodeImage) []jsonstream.Message {
		return []jsonstream.Message{{Stream: "Loaded image: " + image.Familiar(i.GetName()) + "\n"}}
	})
}

func (a api) save(ctx context.Context, c *rest.Call) error {
	names := c.Query["names"]
	if c.Name != "" {
		names = []string{c.Name}
	}
	stream, err := a.node.SaveImages(ctx, &controlpb.SaveImagesRequest{Images: names})
	if err != nil {
		return err
	}
	return c.Tar(chunk.Receive(stream.Recv))
}

// nextProgressFunc returns a node's next progress report for a transfer, and io.EOF after the last.
type nextProgressFunc func() (*controlpb.ImageProgress, error)

func progressOf[R interface {
	GetProgress() *controlpb.ImageProgress
}](recv func() (R, error)) nextProgressFunc {
	return func() (*controlpb.ImageProgress, error) {
		r, err := recv()
		return r.GetProgress(), err
	}
}

// relay forwards a transfer's progress to the client. For each report it sends bar with the current byte
// counts, unless bar has no status text. At the end it sends the result for each image. It sends nothing
// until bytes are transferred, so that a missing or denied image gets an HTTP error status.
func relay(c *rest.Call, next nextProgressFunc, bar jsonstream.Message, result func(*clusterpb.NodeImage) []jsonstream.Message) error {
	for {
		p, err := next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		var messages []jsonstream.Message
		if p.GetDoneBytes() > 0 && bar.Status != "" {
			bar.Progress = &jsonstream.Progress{Current: p.GetDoneBytes(), Total: p.GetTotalBytes()}
			messages = append(messages, bar)
		}
		for _, i := range p.GetImages() {
			messages = append(messages, result(i)...)
		}
		for _, warning := range p.GetWarnings() {
			messages = append(messages, jsonstream.Message{Stream: "Warning: " + warning + "\n"})
		}
		for _, m := range messages {
			if err := c.Progress(m); err != nil {
				return err
			}
		}
	}
}
