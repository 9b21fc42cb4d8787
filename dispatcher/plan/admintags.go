package plan

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/role"
)

// adminTags is the set of tags that admins have loaded, built, tagged or pulled on managers.
type adminTags map[binding]bool

// binding is a full REPOSITORY:TAG and its digest.
type binding struct{ tag, digest string }

// add adds the tags of a manager. A worker's report is not trusted. A copy has no time of tagging, and the name of a
// deployer's tag includes its digest.
func (t adminTags) add(n *clusterpb.Node) {
	if n.GetRole() != role.Manager {
		return
	}
	for _, img := range n.GetImages() {
		if img.GetTaggedAt() > 0 && image.TagOf(img) == img.GetName() {
			t[binding{img.GetName(), img.GetDigest()}] = true
		}
	}
}

// of returns tag if an admin has bound it to digest, and "" otherwise.
func (t adminTags) of(tag, digest string) string {
	if t[binding{tag, digest}] {
		return tag
	}
	return ""
}
