package images

import (
	"context"
	"fmt"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/moby/locker"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/proto/image"
)

// Content is stored under its digest, REPOSITORY@DIGEST, and a tag is a second record. containerd garbage-collects
// content that no record references. A tag's previous content therefore remains after the tag moves, until its digest
// record is removed.

// danglingPrefix starts the name of a record that belongs to no repository. Docker uses the same name. Every image that
// was created on this node has such a record, which keeps the image after its tag has moved. The image must be kept
// because the node may have the only copy of that image.
const danglingPrefix = "moby-dangling@"

func isDangling(record images.Image) bool { return strings.HasPrefix(record.Name, danglingPrefix) }

// publicName returns the name of a record as clients see it: empty for a dangling record.
func publicName(record images.Image) string {
	if isDangling(record) {
		return ""
	}
	return record.Name
}

// isTag reports whether a record is a tag, and not a name for the content itself.
func isTag(record images.Image) bool { return digestName(record) != record.Name }

// records is the node's store of image records.
type records struct {
	images.Store
	locks *locker.Locker
}

// lock excludes other writers of a record. containerd has no conditional update, so a write that depends on the
// record's current state must hold the lock from the read to the write.
func (rs records) lock(name string) (unlock func()) {
	rs.locks.Lock(name)
	return func() { _ = rs.locks.Unlock(name) } // fails only for a name that is not locked
}

// bind points the tag of r at target, at a user's request. The labels replace the tag's existing
// labels.
func (rs records) bind(ctx context.Context, r image.Ref, target ocispec.Descriptor, labels map[string]string) (images.Image, error) {
	defer rs.lock(r.Name())()
	kept := images.Image{Name: r.Pin(target.Digest).Exact(), Target: target, Labels: labels}
	if r.Name() == kept.Name { // no tag: the reference names the content itself
		return rs.put(ctx, kept)
	}
	if err := rs.ensureDigestRecord(ctx, kept.Name, target, labels[loadedLabel]); err != nil {
		return images.Image{}, err
	}
	// Keep the tag's previous content. Release c45c217 stored only the tag, so that content may have no
	// digest record yet.
	if old, err := rs.Get(ctx, r.Name()); err == nil {
		if err := rs.ensureDigestRecord(ctx, digestName(old), old.Target, old.Labels[loadedLabel]); err != nil {
			return images.Image{}, err
		}
	}
	return rs.put(ctx, images.Image{Name: r.Name(), Target: target, Labels: labels})
}

// keep stores the dangling record of target.
func (rs records) keep(ctx context.Context, target ocispec.Descriptor) (images.Image, error) {
	name := danglingPrefix + target.Digest.String()
	defer rs.lock(name)()
	return rs.put(ctx, images.Image{Name: name, Target: target, Labels: taggedNow()})
}

// adopt stores a copy that was fetched for r. It also moves the tag, unless a user set that tag on
// this node.
func (rs records) adopt(ctx context.Context, r image.Ref, target ocispec.Descriptor, loaded bool) (images.Image, error) {
	defer rs.lock(r.Name())()
	labels := addAuthor(ctx, make(map[string]string))
	if loaded {
		labels[loadedLabel] = "true"
	}
	kept := images.Image{Name: r.Pin(target.Digest).Exact(), Target: target}
	if err := rs.ensureDigestRecord(ctx, kept.Name, target, labels[loadedLabel]); err != nil {
		return images.Image{}, err
	}
	if r.Name() == kept.Name {
		return kept, nil
	}
	old, err := rs.Get(ctx, r.Name())
	if err != nil && !errdefs.IsNotFound(err) {
		return images.Image{}, fmt.Errorf("look up image %q: %w", image.Familiar(r.Name()), err)
	}
	if old.Labels[taggedAtLabel] != "" {
		return kept, nil
	}
	return rs.put(ctx, images.Image{Name: r.Name(), Target: target, Labels: labels})
}

// ensureDigestRecord ensures that target has a record with the given name. The name includes a digest. Existing labels
// are preserved.
func (rs records) ensureDigestRecord(ctx context.Context, name string, target ocispec.Descriptor, loaded string) error {
	record := images.Image{Name: name, Target: target}
	var fields []string
	if loaded != "" {
		record.Labels = map[string]string{loadedLabel: loaded}
		fields = append(fields, "labels."+loadedLabel)
	}
	_, err := rs.Create(ctx, record)
	if errdefs.IsAlreadyExists(err) && len(fields) > 0 {
		_, err = rs.Update(ctx, record, fields...)
	}
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return fmt.Errorf("store image %q: %w", image.Familiar(name), err)
	}
	return nil
}

// put creates or overwrites a record.
func (rs records) put(ctx context.Context, record images.Image) (images.Image, error) {
	put, err := rs.Update(ctx, record, "target", "labels")
	if errdefs.IsNotFound(err) {
		put, err = rs.Create(ctx, record)
	}
	if errdefs.IsAlreadyExists(err) { // a concurrent copy created it
		put, err = rs.Update(ctx, record, "target", "labels")
	}
	if err != nil {
		return images.Image{}, fmt.Errorf("tag image %q: %w", image.Familiar(record.Name), err)
	}
	return put, nil
}

// drop deletes records in order, and passes each record to the callback, which may be nil. Content that is no longer
// referenced is garbage-collected before drop returns. A collection scans all content, so drop triggers only one.
func (rs records) drop(ctx context.Context, dropped func(images.Image), list ...images.Image) error {
	for i, record := range list {
		var opts []images.DeleteOpt
		if i == len(list)-1 {
			opts = append(opts, images.SynchronousDelete())
		}
		if err := rs.deleteUnchanged(ctx, record, opts); err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("image %q: remove: %w", image.Familiar(record.Name), err)
		}
		if dropped != nil {
			dropped(record)
		}
	}
	return nil
}

// deleteUnchanged deletes a record, unless the name was set again after the caller read the record.
func (rs records) deleteUnchanged(ctx context.Context, record images.Image, opts []images.DeleteOpt) error {
	defer rs.lock(record.Name)()
	now, err := rs.Get(ctx, record.Name)
	if err != nil {
		return err
	}
	if now.Target.Digest != record.Target.Digest || now.Labels[taggedAtLabel] != record.Labels[taggedAtLabel] {
		return fmt.Errorf("it was tagged again during the removal: %w", errdefs.ErrFailedPrecondition)
	}
	return rs.Delete(ctx, record.Name, opts...)
}

// digestName returns the REPOSITORY@DIGEST name that a record's content is stored under.
func digestName(record images.Image) string {
	r, err := image.Parse(record.Name)
	if err != nil || isDangling(record) {
		return record.Name
	}
	return r.Pin(record.Target.Digest).Exact()
}

// withoutDuplicates filters out redundant records. A digest record is redundant if its content has a tag in the same
// repository. A dangling record is redundant if its content has any other record.
func withoutDuplicates(records []images.Image) []images.Image {
	tagged := make(map[string]bool)
	for _, record := range records {
		if !isDangling(record) {
			tagged[danglingPrefix+record.Target.Digest.String()] = true
		}
		if kept := digestName(record); kept != record.Name {
			tagged[kept] = true
		}
	}
	list := make([]images.Image, 0, len(records))
	for _, record := range records {
		if !tagged[record.Name] {
			list = append(list, record)
		}
	}
	return list
}

// contentOf returns the digest in a container's image name, or "" if it has none.
func contentOf(name string) digest.Digest {
	r, err := image.Parse(name)
	if err != nil {
		return ""
	}
	return r.Digest
}
