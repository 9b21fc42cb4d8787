package images

import (
	"context"
	"slices"

	"github.com/containerd/containerd/v2/core/images"

	"github.com/muster/muster/proto/image"
)

// Access limits a caller to some repositories. Its functions receive a full image name, or an empty name for an
// image without a repository.
type Access struct {
	// Read reports whether the caller may see an image. Other images appear not to exist.
	Read func(name string) bool
	// Write returns an error unless the caller may load, tag, push and remove an image.
	Write func(name string) error
}

type accessKey struct{}

// WithAccess returns a context that restricts the store's operations.
func WithAccess(ctx context.Context, a Access) context.Context {
	return context.WithValue(ctx, accessKey{}, a)
}

type authorKey struct{}

// WithAuthor returns a context with an author. Each tag that is written with this context records the author. Only
// non-admins are recorded, so a tag with an author refers to an image that an admin did not choose. See [Image.Author].
func WithAuthor(ctx context.Context, author string) context.Context {
	return context.WithValue(ctx, authorKey{}, author)
}

type adminTagKey struct{}

// asCopy returns the context in which a copy from other nodes is tagged as r.
func asCopy(ctx context.Context, r image.Ref, source Source) context.Context {
	return context.WithValue(WithAuthor(ctx, peerAuthor), adminTagKey{}, source.adminTag == r.Name())
}

// addAuthor adds the author in ctx, if there is one, to the labels of a tag.
func addAuthor(ctx context.Context, labels map[string]string) map[string]string {
	if author, _ := ctx.Value(authorKey{}).(string); author != "" {
		labels[authorLabel] = author
	}
	if isAdminTag, _ := ctx.Value(adminTagKey{}).(bool); isAdminTag {
		labels[adminTagLabel] = "true"
	}
	return labels
}

func accessOf(ctx context.Context) (a Access, restricted bool) {
	a, restricted = ctx.Value(accessKey{}).(Access)
	return a, restricted
}

func mayRead(ctx context.Context, record images.Image) bool {
	a, restricted := accessOf(ctx)
	return !restricted || a.Read(publicName(record))
}

func checkWrite(ctx context.Context, record images.Image) error {
	if a, restricted := accessOf(ctx); restricted {
		return a.Write(publicName(record))
	}
	return nil
}

// readable lists the records that match containerd's filters and that the caller may read.
func (rs records) readable(ctx context.Context, filters ...string) ([]images.Image, error) {
	list, err := rs.List(ctx, filters...)
	return slices.DeleteFunc(list, func(record images.Image) bool { return !mayRead(ctx, record) }), err
}
