package images

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/platforms"
	dockerimage "github.com/moby/moby/api/types/image"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/image/layersize"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// List returns all images on the node, newest first.
func List(ctx context.Context, conn grpc.ClientConnInterface) ([]dockerimage.Summary, error) {
	all, err := client.ListImages(ctx, controlpb.NewImageServiceClient(conn))
	return summaries(all), err
}

// Usage is like [List], but also sets the shared sizes. It returns the combined size of the images in bytes.
func Usage(ctx context.Context, conn grpc.ClientConnInterface) (list []dockerimage.Summary, total int64, err error) {
	all, err := client.ListImages(ctx, controlpb.NewImageServiceClient(conn))
	distinct := layersize.Distinct(all)
	shared := layersize.Shared(distinct)
	list = summaries(all)
	for i := range list {
		list[i].SharedSize = shared[list[i].ID]
	}
	return list, layersize.Total(distinct), err
}

func (a api) list(ctx context.Context, c *rest.Call) error {
	known := filter.Images(time.Now)
	filters, err := rest.FiltersOf(c, known)
	if err != nil {
		return err
	}
	// "filter" is the older spelling of the filter "reference".
	found, err := filter.SelectImages(func() ([]*controlpb.LocalImage, error) {
		return client.ListImageManifests(ctx, a.node, c.Bool("manifests"))
	}, strings.Fields(c.Query.Get("filter")), filters, time.Now())
	if err != nil {
		return err
	}
	tagged := make(map[string]bool)
	for _, i := range found {
		_, tag := human.SplitImage(i.GetName())
		tagged[i.GetDigest()] = tagged[i.GetDigest()] || tag != human.NoTag
	}
	list := summaries(slices.DeleteFunc(found, func(i *controlpb.LocalImage) bool {
		// An image is not dangling if it has a tag in any repository.
		return !filter.Selected(known, filters, i) || tagged[i.GetDigest()] && slices.Contains(filters["dangling"], "true")
	}))
	for i, s := range list {
		if c.Version < 43 && len(s.RepoTags)+len(s.RepoDigests) == 0 { // the docker CLI of those versions hides an image without names
			list[i].RepoTags, list[i].RepoDigests = []string{"<none>:<none>"}, []string{"<none>@<none>"}
		}
	}
	return c.JSON(http.StatusOK, list)
}

// summaries merges all names of an image into one entry.
func summaries(all []*controlpb.LocalImage) []dockerimage.Summary {
	byDigest := make(map[string][]*controlpb.LocalImage)
	for _, i := range all {
		byDigest[i.GetDigest()] = append(byDigest[i.GetDigest()], i)
	}
	list := []dockerimage.Summary{}
	for id, same := range byDigest {
		i := same[0]
		s := dockerimage.Summary{
			ID: id, Created: i.GetCreatedAt().GetSeconds(), Size: i.GetSizeBytes(), Labels: i.GetLabels(), Containers: int64(i.GetUsedBy()),
			SharedSize: -1, // not computed
			Descriptor: descriptor(i.GetTarget()), Manifests: manifests(i),
		}
		s.RepoTags, s.RepoDigests = human.ImageNames(same, id)
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b dockerimage.Summary) int {
		return cmp.Or(cmp.Compare(b.Created, a.Created), cmp.Compare(a.ID, b.ID))
	})
	return list
}

func descriptor(m *controlpb.ImageManifest) *ocispec.Descriptor {
	if m == nil {
		return nil
	}
	return &ocispec.Descriptor{MediaType: m.GetMediaType(), Digest: digest.Digest(m.GetDigest()), Size: m.GetSizeBytes()}
}

func manifests(i *controlpb.LocalImage) (list []dockerimage.ManifestSummary) {
	for _, m := range i.GetManifests() {
		s := dockerimage.ManifestSummary{ID: m.GetDigest(), Descriptor: *descriptor(m), Available: m.GetAvailable(), Kind: dockerimage.ManifestKindUnknown}
		s.Size.Content, s.Size.Total = m.GetContentBytes(), m.GetContentBytes()
		if m.GetAttests() != "" {
			s.Kind, s.AttestationData = dockerimage.ManifestKindAttestation, &dockerimage.AttestationProperties{For: digest.Digest(m.GetAttests())}
		} else if p, err := platforms.Parse(m.GetPlatform()); err == nil {
			s.Kind, s.ImageData, s.Descriptor.Platform = dockerimage.ManifestKindImage, &dockerimage.ImageProperties{Platform: p, Containers: []string{}}, &p
		}
		list = append(list, s)
	}
	return list
}
