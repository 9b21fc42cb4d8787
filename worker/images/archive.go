package images

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/proto/image"
)

// archiveEntry is one image of an archive.
type archiveEntry struct {
	// ref is the zero value for an untagged image.
	ref    image.Ref
	target ocispec.Descriptor
}

// record returns the image record that the entry will have.
func (a archiveEntry) record() images.Image {
	if a.ref == (image.Ref{}) {
		return images.Image{Name: danglingPrefix + a.target.Digest.String(), Target: a.target}
	}
	return images.Image{Name: a.ref.Name(), Target: a.target}
}

// readArchive imports an archive's content into the store and returns its images. No
// image records exist yet, so ctx must carry a lease that protects the content.
func readArchive(ctx context.Context, cs content.Store, tar io.Reader) ([]archiveEntry, error) {
	desc, err := archive.ImportIndex(ctx, cs, tar)
	if err != nil {
		return nil, err
	}
	raw, err := content.ReadBlob(ctx, cs, desc)
	if err != nil {
		return nil, err
	}
	var index ocispec.Index
	if err := json.Unmarshal(raw, &index); err != nil {
		return nil, fmt.Errorf("parse its index: %w", err)
	}
	var list, untagged []archiveEntry
	for _, m := range index.Manifests {
		if err := m.Digest.Validate(); err != nil {
			return nil, fmt.Errorf("parse its index: %w", err)
		}
		ref, ok, err := nameOf(m)
		if err != nil {
			return nil, err
		}
		if ok {
			list = append(list, archiveEntry{ref, m})
		} else if m.ArtifactType == "" && m.Annotations[images.AnnotationManifestSubject] == "" && m.Annotations[attestsAnnotation] == "" {
			untagged = append(untagged, archiveEntry{target: m})
		}
	}
	for _, u := range untagged {
		if !slices.ContainsFunc(list, func(a archiveEntry) bool { return a.target.Digest == u.target.Digest }) {
			list = append(list, u)
		}
	}
	return list, nil
}

// nameOf returns an image's name in an archive. ok is false if the name has no repository, such as
// a bare tag.
func nameOf(m ocispec.Descriptor) (ref image.Ref, ok bool, err error) {
	name := m.Annotations[images.AnnotationImageName]
	if name == "" {
		name = m.Annotations[ocispec.AnnotationRefName]
		if !hasRepository(name) {
			return image.Ref{}, false, nil
		}
	}
	if ref, err = image.Parse(name); err != nil {
		return image.Ref{}, false, err
	}
	if ref.IsPinned() && ref.Digest != m.Digest {
		return image.Ref{}, false, fmt.Errorf("image %q: the archive entry with this name has the digest %s: %w",
			name, m.Digest, errdefs.ErrInvalidArgument)
	}
	return ref, true, nil
}

func hasRepository(name string) bool {
	for _, c := range name {
		if c == ':' || c == '/' || c == '@' {
			return true
		}
	}
	return false
}

// setChildLabels sets containerd's child labels, so that an image record retains all of the image's content. It skips
// content that is missing from the archive, because tools often omit the content for other platforms. The later unpack
// step verifies that the content for this node's platform is complete.
func setChildLabels(ctx context.Context, cs content.Store, target ocispec.Descriptor) error {
	var children images.HandlerFunc = func(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		list, err := images.Children(ctx, cs, desc)
		if errdefs.IsNotFound(err) {
			return nil, images.ErrSkipDesc
		}
		return list, err
	}
	return images.Walk(ctx, images.SetChildrenLabels(cs, children), target)
}

// checkPlatform rejects an image for another platform. It checks the platforms that the image lists, and then the
// image's configuration.
func checkPlatform(ctx context.Context, cs content.Store, target ocispec.Descriptor) error {
	target.Platform = nil // use the image's own platform, not the platform in the archive's index
	have, err := images.Platforms(ctx, cs, target)
	if errdefs.IsNotFound(err) || len(have) == 0 {
		return nil // incomplete; a later step fails if that matters
	}
	if err != nil {
		return err
	}
	this := platforms.Default()
	var others []string
	for _, p := range have {
		if p.Architecture == "" || this.Match(p) {
			return checkConfig(ctx, cs, target)
		}
		others = append(others, platforms.Format(p))
	}
	return foreignError(strings.Join(others, ", "))
}

// checkConfig rejects an image whose configuration has a different platform than its index entry. Manual builds and
// scripts that copy entries can cause such a mismatch.
func checkConfig(ctx context.Context, cs content.Store, target ocispec.Descriptor) error {
	desc, err := images.Config(ctx, cs, target, platforms.Default())
	if errdefs.IsNotFound(err) {
		return nil // incomplete; a later step fails if that matters
	}
	if err != nil {
		return err
	}
	p, err := images.ConfigPlatform(ctx, cs, desc)
	switch {
	case errdefs.IsNotFound(err):
		return nil
	case err != nil:
		return err
	case p.Architecture == "" || platforms.Default().Match(p):
		return nil
	}
	return foreignError(platforms.Format(p))
}

// omitsThisPlatform reports whether target is an index without a stored manifest for this
// node. "docker save" writes such an index on a host of another platform.
func omitsThisPlatform(ctx context.Context, cs content.Store, target ocispec.Descriptor) bool {
	if _, err := cs.Info(ctx, target.Digest); err != nil || !images.IsIndexType(target.MediaType) {
		return false
	}
	_, err := images.Manifest(ctx, cs, target, platforms.Default())
	return errdefs.IsNotFound(err)
}

func thisPlatform() string { return platforms.Format(platforms.DefaultSpec()) }

// foreignError lists the platforms of an image that this node cannot run.
type foreignError string

func (e foreignError) Error() string {
	return fmt.Sprintf("it is for %s, this node is %s", string(e), thisPlatform())
}

func (foreignError) Unwrap() error { return errdefs.ErrInvalidArgument }
