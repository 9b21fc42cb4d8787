package images

import (
	"bytes"
	"context"
	"testing"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/proto/call"
)

// emptyJSONStore is a content store in which every blob exists and is an empty JSON object.
type emptyJSONStore struct{ content.Store }

func (emptyJSONStore) Info(context.Context, digest.Digest) (content.Info, error) {
	return content.Info{}, nil
}

func (emptyJSONStore) ReaderAt(context.Context, ocispec.Descriptor) (content.ReaderAt, error) {
	return memoryBlob{bytes.NewReader([]byte("{}"))}, nil
}

type memoryBlob struct{ *bytes.Reader }

func (memoryBlob) Close() error { return nil }

func TestMissingPlatformHasReason(t *testing.T) {
	record := images.Image{Name: "docker.io/library/app:1", Target: ocispec.Descriptor{
		MediaType: ocispec.MediaTypeImageManifest, Digest: digest.FromString("{}"), Size: 2,
		Platform: &ocispec.Platform{OS: "linux", Architecture: "amd64"},
	}}
	_, err := selectVariant(t.Context(), emptyJSONStore{}, record, "linux/s390x")
	if !errdefs.IsNotFound(err) || call.ReasonOf(err) != call.ReasonPlatformMissing {
		t.Errorf("got %v with the reason %q", err, call.ReasonOf(err))
	}
}
