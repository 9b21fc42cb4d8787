package images

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/usage"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Held returns the images of the node, in the form that is reported to managers. If a user with the deployer role
// created a tag, the tag is reported as REPOSITORY:TAG@DIGEST.
func (s *Store) Held(ctx context.Context) ([]*clusterpb.NodeImage, error) {
	ctx = s.inNamespace(ctx)
	records, err := s.cfg.Client.ImageService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	records = withoutDuplicates(records)
	nodeImages := make([]*clusterpb.NodeImage, 0, len(records))
	for _, record := range records {
		reported := s.nodeImage(ctx, record)
		if author := record.Labels[authorLabel]; author != "" && author != peerAuthor && isTag(record) {
			reported.Name += "@" + reported.GetDigest()
		}
		nodeImages = append(nodeImages, reported)
	}
	return nodeImages, nil
}

// List returns the node's image records, sorted by name, and a function that describes a record for
// users. That function reads the image's content, so call it only for records that are shown.
func (s *Store) List(ctx context.Context) (records []images.Image, view func(images.Image) *controlpb.LocalImage, err error) {
	ctx = s.inNamespace(ctx)
	if records, err = s.records().readable(ctx); err != nil {
		return nil, nil, fmt.Errorf("list images: %w", err)
	}
	used, err := s.usedBy(ctx)
	if err != nil {
		return nil, nil, err
	}
	records = withoutDuplicates(withoutFormerRepositories(records))
	slices.SortFunc(records, func(a, b images.Image) int { return cmp.Compare(a.Name, b.Name) })
	return records, func(record images.Image) *controlpb.LocalImage {
		return s.describeRecord(ctx, record, len(used[record.Target.Digest]))
	}, nil
}

// withoutFormerRepositories filters out the digest records of images that were created on this node. After its tag
// has moved, such an image belongs to no repository, as in Docker.
func withoutFormerRepositories(records []images.Image) []images.Image {
	created := make(map[digest.Digest]bool)
	for _, record := range records {
		created[record.Target.Digest] = created[record.Target.Digest] || isDangling(record)
	}
	return slices.DeleteFunc(records, func(r images.Image) bool { return created[r.Target.Digest] && !isTag(r) && !isDangling(r) })
}

// describeRecord describes an image record for users. The parameter "used" is the number of containers that use the
// image. Unreadable fields are shown as unknown, so that one broken image does not fail the list.
func (s *Store) describeRecord(ctx context.Context, record images.Image, used int) *controlpb.LocalImage {
	local := &controlpb.LocalImage{
		Name:       publicName(record),
		Digest:     record.Target.Digest.String(),
		SizeBytes:  s.size(ctx, record),
		UsedBy:     uint32(used),
		LayerBytes: s.declarationOf(ctx, record).layerBytes,
		Target:     describeTarget(record.Target),
	}
	if at, err := strconv.ParseInt(record.Labels[taggedAtLabel], 10, 64); err == nil && isTag(record) {
		local.TaggedAt = timestamppb.New(time.Unix(0, at))
	}
	if img, err := s.describeAny(ctx, record); err == nil {
		local.Labels = limitLabels(img.Config.Labels)
		if !img.CreatedAt.IsZero() {
			local.CreatedAt = timestamppb.New(img.CreatedAt)
		}
	}
	if have, err := images.Platforms(ctx, s.cfg.Client.ContentStore(), record.Target); err == nil {
		for _, p := range have {
			local.Platforms = append(local.Platforms, platforms.Format(p))
		}
	}
	return local
}

// describeAny reads the config for this node's platform, or else for another stored platform.
func (s *Store) describeAny(ctx context.Context, record images.Image) (*Image, error) {
	img, err := describe(ctx, client.NewImage(s.cfg.Client, record))
	if err == nil {
		return img, nil
	}
	v, errOther := selectVariant(ctx, s.cfg.Client.ContentStore(), record, "")
	if errOther != nil {
		return nil, err
	}
	if img, err = describe(ctx, v.handle(s, record)); err == nil {
		img.Digest = record.Target.Digest
	}
	return img, err
}

// maxLabels limits the total size of an image's reported labels, in bytes.
const maxLabels = 64 << 10

// limitLabels returns labels, or nil if they exceed maxLabels.
func limitLabels(labels map[string]string) map[string]string {
	n := 0
	for k, v := range labels {
		n += len(k) + len(v)
	}
	if n > maxLabels {
		return nil
	}
	return labels
}

// nodeImage describes an image record as it is reported to managers.
func (s *Store) nodeImage(ctx context.Context, record images.Image) *clusterpb.NodeImage {
	taggedAt, _ := strconv.ParseInt(record.Labels[taggedAtLabel], 10, 64)
	declared := s.declarationOf(ctx, record)
	return &clusterpb.NodeImage{
		Name:      record.Name,
		Digest:    record.Target.Digest.String(),
		SizeBytes: s.size(ctx, record),
		Loaded:    record.Labels[loadedLabel] != "",
		TaggedAt:  taggedAt,
		BuiltFor:  strings.Fields(record.Labels[builtForLabel]),
		Volumes:   declared.volumes,
		Platforms: declared.platforms,
	}
}

// declaration holds the details of an image that managers would otherwise read from its registry.
type declaration struct {
	volumes   []string
	platforms []*clusterpb.Platform
	// layerBytes has the sizes of the layers for this node's platform, by digest.
	layerBytes map[string]int64
}

// declarationOf omits the details that it cannot read.
func (s *Store) declarationOf(ctx context.Context, record images.Image) declaration {
	s.mu.Lock()
	d, ok := s.declarations[record.Target.Digest]
	s.mu.Unlock()
	if ok {
		return d
	}
	listed, _ := images.Platforms(ctx, s.cfg.Client.ContentStore(), record.Target)
	// The scheduler requires an exact architecture match, but this node also runs compatible architectures, such as 386
	// on amd64. If an image runs here only through such an architecture, report no platforms, so that the scheduler
	// does not exclude this node.
	native := func(p ocispec.Platform) bool { return p.Architecture == runtime.GOARCH }
	if slices.ContainsFunc(listed, native) || !slices.ContainsFunc(listed, platforms.Default().Match) {
		d.platforms = image.RecordedPlatforms(listed...)
	}
	img, err := describe(ctx, client.NewImage(s.cfg.Client, record))
	if err != nil {
		return d // not cached, because the node's platform may be pulled later
	}
	d.volumes = image.RecordedVolumes(img.Config.Volumes)
	manifest, err := images.Manifest(ctx, s.cfg.Client.ContentStore(), record.Target, platforms.Default())
	if err != nil {
		return d
	}
	d.layerBytes = make(map[string]int64)
	for _, layer := range manifest.Layers {
		d.layerBytes[layer.Digest.String()] += layer.Size
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.declarations[record.Target.Digest] = d
	return d
}

// size returns the size of the image's content in bytes, or 0 if it cannot be read.
func (s *Store) size(ctx context.Context, record images.Image) int64 {
	s.mu.Lock()
	n, ok := s.sizes[record.Target.Digest]
	s.mu.Unlock()
	if ok {
		return n
	}
	cs := s.cfg.Client.ContentStore()
	if v, err := selectVariant(ctx, cs, record, ""); err == nil && !platforms.Default().Match(v.platform) {
		return v.storedBytes() // not cached, because the node's platform may be pulled later
	}
	n, err := usage.CalculateImageUsage(ctx, record, cs, usage.WithManifestLimit(platforms.Default(), 1), usage.WithManifestUsage())
	if err != nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sizes[record.Target.Digest] = n
	return n
}

// user is a container that was created from an image.
type user struct {
	id string
	// standalone is nil for the container of a task.
	standalone *standalonepb.Container
}

// usedBy returns the containers of each image, by digest.
func (s *Store) usedBy(ctx context.Context) (map[digest.Digest][]user, error) {
	list, err := s.cfg.Client.ContainerService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	used, standalone := make(map[digest.Digest][]user), make(map[string]bool)
	if s.cfg.Observer != nil {
		for _, c := range s.cfg.Observer.Containers() {
			content := digest.Digest(c.GetImageDigest())
			used[content], standalone[c.GetId()] = append(used[content], user{c.GetId(), c}), true
		}
	}
	for _, c := range list {
		if standalone[c.ID] {
			continue
		}
		content := contentOf(c.Image)
		if content == "" { // look up the digest, because release c45c217 stored only the image's tag in the container
			record, _ := s.records().Get(ctx, c.Image)
			content = record.Target.Digest
		}
		used[content] = append(used[content], user{id: c.ID})
	}
	return used, nil
}
