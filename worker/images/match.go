package images

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/proto/image"
)

// match finds the records that match name: a reference, a digest, or a digest prefix as shown in
// lists.
func (rs records) match(ctx context.Context, name string) ([]images.Image, error) {
	if dgst, err := digest.Parse(name); err == nil {
		records, err := rs.readable(ctx, fmt.Sprintf("target.digest==%s", dgst))
		if err == nil && len(records) == 0 {
			err = fmt.Errorf("image %q is not on this node: %w", name, errdefs.ErrNotFound)
		}
		return records, err
	}
	record, err := rs.findByReference(ctx, name)
	if err == nil {
		return []images.Image{record}, nil
	}
	hex := strings.TrimPrefix(name, "sha256:")
	if !isHex(hex) || !errdefs.IsNotFound(err) && !errdefs.IsInvalidArgument(err) {
		return nil, err
	}
	records, listErr := rs.readable(ctx, fmt.Sprintf("target.digest~=%q", "^sha256:"+hex))
	if listErr != nil {
		return nil, fmt.Errorf("look up image %q: %w", name, listErr)
	}
	if len(records) == 0 {
		return nil, err
	}
	for _, r := range records {
		if r.Target.Digest != records[0].Target.Digest {
			return nil, fmt.Errorf("image %q: several images match this prefix: use more of the id: %w", name, errdefs.ErrInvalidArgument)
		}
	}
	return records, nil
}

// matchWithTags is like match, but NAME@DIGEST also matches the tags that the image has in that repository, as in
// Docker. NAME:TAG@DIGEST matches only that tag.
func (rs records) matchWithTags(ctx context.Context, name string) ([]images.Image, error) {
	found, err := rs.match(ctx, name)
	ref, _ := image.Parse(name) // an ID is not pinned
	if err != nil || !ref.IsPinned() {
		return found, err
	}
	same, err := rs.readable(ctx, fmt.Sprintf("target.digest==%s", ref.Digest))
	for _, record := range same {
		if isTag(record) && digestName(record) == ref.Exact() && (ref.Tag == "" || record.Name == ref.Name()) {
			found = append(found, record)
		}
	}
	return found, err
}

// tags finds the records of all tags of a repository, ordered by name.
func (rs records) tags(ctx context.Context, r image.Ref) ([]images.Image, error) {
	list, err := rs.readable(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	list = slices.DeleteFunc(list, func(record images.Image) bool {
		other, _ := image.Parse(record.Name)
		return other.Repository != r.Repository || other.Tag == ""
	})
	if len(list) == 0 {
		return nil, fmt.Errorf("image %q is not on this node: %w", r.Familiar(), errdefs.ErrNotFound)
	}
	slices.SortFunc(list, func(a, b images.Image) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// findByReference finds the record of a reference.
func (rs records) findByReference(ctx context.Context, name string) (images.Image, error) {
	r, err := image.Parse(name)
	if err != nil {
		return images.Image{}, err
	}
	wanted := r.Name()
	if r.IsPinned() {
		wanted = r.Exact()
	}
	record, err := rs.Get(ctx, wanted)
	if errdefs.IsNotFound(err) || err == nil && !mayRead(ctx, record) {
		return images.Image{}, fmt.Errorf("image %q is not on this node: %w", name, errdefs.ErrNotFound)
	}
	return record, err
}

// find searches the local store. If the reference has a digest, it matches by digest under any
// name. Otherwise it matches by name.
func (rs records) find(ctx context.Context, r image.Ref) (images.Image, error) {
	if !r.IsPinned() {
		return rs.Get(ctx, r.Name())
	}
	records, err := rs.List(ctx, fmt.Sprintf("target.digest==%s", r.Digest))
	if err != nil {
		return images.Image{}, fmt.Errorf("look it up in containerd: %w", err)
	}
	if len(records) == 0 {
		return images.Image{}, fmt.Errorf("%s: %w", r.Digest, errdefs.ErrNotFound)
	}
	return records[0], nil
}

// isHex reports whether s could be a prefix of a digest's hexadecimal part.
func isHex(s string) bool {
	return s != "" && strings.Trim(s, "0123456789abcdef") == ""
}

// isID reports whether name has the form of an image ID or a prefix of one.
func isID(name string) bool { return isHex(strings.TrimPrefix(name, "sha256:")) }
