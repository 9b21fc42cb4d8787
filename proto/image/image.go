// Package image parses image references, NAME[:TAG][@DIGEST], and describes registry errors.
package image

import (
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
)

// DefaultTag is the tag implied by a reference with neither tag nor digest.
const DefaultTag = "latest"

// Ref is an image reference as written, but with a fully qualified name. The zero value means no
// reference.
type Ref struct {
	// Repository is the full name, such as docker.io/library/nginx.
	Repository string
	// Tag and Digest are empty if the reference has none. If both are set, the digest identifies the
	// content and the tag is informational.
	Tag    string
	Digest digest.Digest
}

// Form describes the syntax of a reference.
const Form = "NAME[:TAG][@DIGEST], such as nginx:1.29"

// FormError is the error of Parse for an invalid reference. Its kind is errdefs.ErrInvalidArgument.
type FormError struct{ Written, Reason string }

func (e *FormError) Error() string {
	return fmt.Sprintf("image %q: must be %s (%s)", e.Written, Form, e.Reason)
}

// Unwrap returns the kind.
func (e *FormError) Unwrap() error { return errdefs.ErrInvalidArgument }

// Parse parses a reference as Docker does: the default registry is docker.io. It returns a
// *FormError for an invalid reference.
func Parse(s string) (Ref, error) {
	named, err := reference.ParseNormalizedNamed(s)
	if err != nil {
		return Ref{}, &FormError{Written: s, Reason: err.Error()}
	}
	r := Ref{Repository: named.Name()}
	if tagged, ok := named.(reference.Tagged); ok {
		r.Tag = tagged.Tag()
	}
	if digested, ok := named.(reference.Digested); ok {
		r.Digest = digested.Digest()
	}
	return r, nil
}

// Registry is the host that the image comes from, with its port if it has one:
// docker.io, registry.example.com:5000.
func (r Ref) Registry() string {
	named, err := reference.ParseNormalizedNamed(r.Repository)
	if err != nil {
		return ""
	}
	return reference.Domain(named)
}

// RegistryOf returns the registry of a reference; "" for an invalid one.
func RegistryOf(name string) string {
	ref, _ := Parse(name)
	return ref.Registry()
}

// IsPinned reports whether the reference has a digest.
func (r Ref) IsPinned() bool { return r.Digest != "" }

// Name returns the full name under which a node stores the image. The name includes the reference's tag, or the
// default tag if the reference has no tag. If the reference has a digest but no tag, the name includes the digest
// instead.
func (r Ref) Name() string {
	switch {
	case r.Tag != "":
		return r.Repository + ":" + r.Tag
	case r.IsPinned():
		return r.Exact()
	}
	return r.Repository + ":" + DefaultTag
}

// Exact returns the full name to request from a registry: the repository and digest for a pinned
// reference, and otherwise Name.
func (r Ref) Exact() string {
	if !r.IsPinned() {
		return r.Name()
	}
	return r.Repository + "@" + r.Digest.String()
}

// Pin returns the reference pinned to a digest. It keeps the tag. If the reference had neither a tag nor a digest, Pin
// adds the default tag.
func (r Ref) Pin(content digest.Digest) Ref {
	if r.Tag == "" && !r.IsPinned() {
		r.Tag = DefaultTag
	}
	r.Digest = content
	return r
}

// String returns the complete reference with its fully qualified name.
func (r Ref) String() string {
	s := r.Repository
	if r.Tag != "" {
		s += ":" + r.Tag
	}
	if r.Digest != "" {
		s += "@" + r.Digest.String()
	}
	return s
}
