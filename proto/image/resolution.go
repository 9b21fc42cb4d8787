package image

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// Resolution is the result of resolving a tag to a digest.
type Resolution struct {
	Image *clusterpb.ResolvedImage
	// RegistryErr is set if the registry failed. Image is then a copy in the cluster, which
	// may be out of date.
	RegistryErr error
}
