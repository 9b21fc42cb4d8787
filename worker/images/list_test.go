package images

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/page"
)

// manyImages is a fake containerd image store with many records. Unexpected calls panic, here and
// in the fakes below.
type manyImages struct {
	images.Store
	n int
}

func (m manyImages) List(context.Context, ...string) (list []images.Image, _ error) {
	for i := range m.n {
		list = append(list, images.Image{
			Name:   fmt.Sprintf("docker.io/library/web:%05d", m.n-i),
			Target: ocispec.Descriptor{MediaType: ocispec.MediaTypeImageManifest, Digest: digest.FromString(fmt.Sprint(i)), Size: 1},
		})
	}
	return list, nil
}

type noContainers struct{ containers.Store }

func (noContainers) List(context.Context, ...string) ([]containers.Container, error) { return nil, nil }

// recordingContentStore is a content store that fails every read and records the requested digests.
type recordingContentStore struct {
	content.Store
	of map[digest.Digest]struct{}
}

func (c recordingContentStore) ReaderAt(_ context.Context, d ocispec.Descriptor) (content.ReaderAt, error) {
	c.of[d.Digest] = struct{}{}
	return nil, errdefs.ErrNotFound
}

func (c recordingContentStore) Info(_ context.Context, d digest.Digest) (content.Info, error) {
	c.of[d] = struct{}{}
	return content.Info{}, errdefs.ErrNotFound
}

// TestListReadsOnlyRequestedPage checks that listing a page reads the content of only the images on that
// page.
func TestListReadsOnlyRequestedPage(t *testing.T) {
	read := recordingContentStore{of: make(map[digest.Digest]struct{})}
	c, err := client.New("", client.WithServices(
		client.WithImageStore(manyImages{n: 5000}), client.WithContainerStore(noContainers{}), client.WithContentStore(read)))
	if err != nil {
		t.Fatal(err)
	}
	s := New(Config{Client: c})
	p, err := page.Of("images", &controlpb.ListImagesRequest{PageSize: 10})
	if err != nil {
		t.Fatal(err)
	}
	records, view, err := s.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	views, next := page.Cut(p, slices.Values(records), func(i images.Image) string { return i.Name }, view)
	if len(views) != 10 || next == "" || views[0].GetName() != "docker.io/library/web:00001" || views[0].GetDigest() == "" {
		t.Errorf("the page has %v", views)
	}
	if len(read.of) != 10 {
		t.Errorf("the content of %d images was read for a page of 10", len(read.of))
	}
}

// authoredTags is a fake containerd image store with one tag for each author.
type authoredTags struct {
	images.Store
	authors []string
}

func (a authoredTags) List(context.Context, ...string) (list []images.Image, _ error) {
	for i, author := range a.authors {
		list = append(list, images.Image{
			Name: fmt.Sprint("docker.io/library/web:", i), Labels: map[string]string{authorLabel: author},
			Target: ocispec.Descriptor{MediaType: ocispec.MediaTypeImageManifest, Digest: digest.FromString(author), Size: 1},
		})
	}
	return list, nil
}

func TestHeldMarksTheTagsOfDeployers(t *testing.T) {
	c, err := client.New("", client.WithServices(client.WithImageStore(authoredTags{authors: []string{"", peerAuthor, "user ann"}}),
		client.WithContentStore(recordingContentStore{of: make(map[digest.Digest]struct{})})))
	if err != nil {
		t.Fatal(err)
	}
	stored, err := New(Config{Client: c}).Held(t.Context())
	var got []string
	for _, i := range stored {
		got = append(got, i.GetName())
	}
	want := []string{"docker.io/library/web:0", "docker.io/library/web:1", "docker.io/library/web:2@" + digest.FromString("user ann").String()}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("names = %q, %v, want %q", got, err, want)
	}
}
