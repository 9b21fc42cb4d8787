package plan

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/role"
)

func TestSourceConfirmsOnlyTagsOfAdmins(t *testing.T) {
	const web = "docker.io/library/web:latest"
	for name, tt := range map[string]struct {
		role     clusterpb.NodeRole
		reported string
		taggedAt int64
		ref      string
		want     string
	}{
		"digest without a tag": {role.Manager, web, 1, "web@" + digest1, ""},
		"tag with its digest":  {role.Manager, web, 1, "web:latest@" + digest1, web},
		"unresolved tag":       {role.Manager, web, 1, "web", web},
		"another name":         {role.Manager, web, 1, "busybox:latest@" + digest1, ""},
		"another digest":       {role.Manager, web, 1, "web:latest@" + digest2, ""},
		"a deployer's tag":     {role.Manager, web + "@" + digest1, 1, "web:latest@" + digest1, ""},
		"a copy on a manager":  {role.Manager, web, 0, "web:latest@" + digest1, ""},
		"reported by a worker": {role.Worker, web, 1, "web:latest@" + digest1, ""},
	} {
		holder := nodeWithImages("n2", tt.reported+"="+digest1)
		holder.Role, holder.Images[0].TaggedAt = tt.role, tt.taggedAt
		src := ImageSource(slices.Values([]*clusterpb.Node{holder, nodeWithImages("n3", web+"="+digest2)}), "n1", tt.ref)
		if src == nil || src.GetAdminTag() != tt.want {
			t.Errorf("%s: got the source %v, want the admin tag %q", name, src, tt.want)
		}
	}
}
