package human

import (
	"cmp"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
)

// NoTag is shown as the tag of an untagged image.
const NoTag = "<none>"

// SplitImage returns the repository and tag of a name, in familiar form. Both are NoTag for an empty name.
func SplitImage(name string) (repository, tag string) {
	ref, err := image.Parse(name)
	if err != nil {
		return cmp.Or(name, NoTag), NoTag
	}
	return ref.FamiliarName(), cmp.Or(ref.Tag, NoTag)
}

// ImageNames returns Docker's RepoTags and RepoDigests for the image with the given digest. The "all" argument must
// be ordered by name. Neither result is nil.
func ImageNames(all []*controlpb.LocalImage, digest string) (tags, digests []string) {
	tags, digests = []string{}, []string{}
	for _, i := range all {
		if i.GetDigest() != digest || i.GetName() == "" {
			continue
		}
		repository, tag := SplitImage(i.GetName())
		digests = slices.Compact(append(digests, repository+"@"+digest))
		if tag != NoTag {
			tags = append(tags, repository+":"+tag)
		}
	}
	return tags, digests
}

// LoadedImage returns Docker's line for an image that was loaded.
func LoadedImage(i *clusterpb.NodeImage) string {
	if i.GetName() == "" {
		return "Loaded image ID: " + i.GetDigest()
	}
	return "Loaded image: " + image.Familiar(i.GetName())
}
