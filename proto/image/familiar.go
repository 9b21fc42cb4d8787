package image

import "github.com/distribution/reference"

// Familiar returns the short form of the reference: nginx:latest.
func (r Ref) Familiar() string {
	short := r
	short.Repository = r.FamiliarName()
	return short.String()
}

// FamiliarName returns the short form of the repository: nginx.
func (r Ref) FamiliarName() string {
	named, err := reference.ParseNormalizedNamed(r.Repository)
	if err != nil {
		return r.Repository
	}
	return reference.FamiliarName(named)
}

// Familiar returns the short form of a reference. An invalid reference is returned unchanged.
func Familiar(s string) string {
	r, err := Parse(s)
	if err != nil {
		return s
	}
	return r.Familiar()
}

// Brief is like Familiar but omits the digest if there is a tag. It is for lists.
func Brief(s string) string {
	r, err := Parse(s)
	if err != nil {
		return s
	}
	if r.Tag != "" {
		r.Digest = ""
	}
	return r.Familiar()
}
