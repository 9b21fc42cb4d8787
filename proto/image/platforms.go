package image

import (
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxPlatforms limits the platforms of an image in the cluster state.
const maxPlatforms = 256

var validPlatform = lazyregexp.New(`^[\w.-]{1,31}/[\w.-]{1,32}$`)

// RecordedPlatforms returns an image's platforms for storing in the cluster state. It omits duplicates, invalid
// names and the entries of attestations. If there are too many platforms, it returns nil, which means "unknown".
func RecordedPlatforms(listed ...ocispec.Platform) (recorded []*clusterpb.Platform) {
	seen := make(map[string]bool)
	for _, p := range listed {
		if name := p.OS + "/" + p.Architecture; p.OS != "unknown" && !seen[name] && validPlatform.MatchString(name) {
			seen[name], recorded = true, append(recorded, &clusterpb.Platform{Os: p.OS, Architecture: p.Architecture})
		}
	}
	if len(recorded) > maxPlatforms {
		return nil
	}
	return recorded
}
