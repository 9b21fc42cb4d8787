package filter

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/errtext"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

// FindImage returns the image identified by a reference, a digest or an ID prefix.
func FindImage(all []*controlpb.LocalImage, name string) (*controlpb.LocalImage, error) {
	ref, err := image.Parse(name)
	hex := strings.TrimPrefix(name, "sha256:")
	if err == nil && ref.IsPinned() {
		hex = ref.Digest.Encoded()
	}
	for _, i := range all {
		if err == nil && !ref.IsPinned() && i.GetName() == ref.Name() {
			return i, nil
		}
	}
	for _, i := range all {
		if hex != "" && strings.HasPrefix(i.GetDigest(), "sha256:"+hex) {
			return i, nil
		}
	}
	return nil, fmt.Errorf("image %q is not on this node: %w", name, errdefs.ErrNotFound)
}

func checkReferences(f Values) error {
	for _, p := range f["reference"] {
		if err := checkPattern(p); err != nil {
			return &ValueError{"reference", p, err}
		}
	}
	return nil
}

func checkPattern(p string) error {
	if _, err := path.Match(p, ""); err != nil {
		return errtext.Invalidf("pattern %q: %w: want REPOSITORY[:TAG], with the wildcards *, ? and [a-z]", p, err)
	}
	return nil
}

// matchesImage reports whether a well-formed pattern matches an image name. It tries the name's full and familiar
// forms, each with and without the tag or digest.
func matchesImage(pattern, name string) bool {
	forms := []string{name}
	if ref, err := image.Parse(name); err == nil {
		forms = append(forms, ref.Repository, ref.Familiar(), ref.FamiliarName())
		if ref.Tag == "" {
			forms = append(forms, ref.FamiliarName()+":"+human.NoTag)
		}
	}
	return slices.ContainsFunc(forms, func(form string) bool {
		fit, err := path.Match(pattern, form)
		return err == nil && fit
	})
}
