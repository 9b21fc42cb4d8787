package imagescope

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
)

func deployer(t *testing.T, scopes string) (grants []*clusterpb.Grant) {
	t.Helper()
	for scope := range strings.FieldsSeq(scopes) {
		g, err := access.ParseGrant(strings.TrimSuffix("deployer,"+scope, ",all"))
		if err != nil {
			t.Fatal(err)
		}
		grants = append(grants, g)
	}
	return grants
}

func TestWarnings(t *testing.T) {
	for _, tt := range []struct{ a, b, added, want string }{
		{"stack=shop name=acme", "stack=blog", "name=acme", "name=acme, but b may not update the services of deployer,stack=shop"},
		{"stack=shop name=acme/shop", "stack=blog", "name=acme", "name=acme/shop, but b may not"},
		{"stack=shop name=acme", "stack=blog", "name=acme/blog", "name=acme/blog, but b may not"},
		{"stack=shop name=acme/*", "", "stack=blog name=acme/blog", "name=acme/blog, but b may not"},
		{"label=team=shop name=acme", "", "stack=acme", "the services of deployer,label=team=shop"},
		{"stack=shop name=acme", "stack=shop name=acme", "stack=blog", "a may not update the services of deployer,stack=blog"},
		{"stack=shop name=acme/shop", "stack=blog", "name=acme/blog", ""},
		{"stack=shop name=acme", "stack=shop", "name=acme", ""},
		{"stack=shop name=acme", "stack=blog name=acme", "name=other/blog", ""},
		{"stack=shop stack=blog", "", "stack=shop", ""},
		{"stack=shop name=acme", "", "all", ""},
		{"all", "stack=blog", "name=acme", ""},
	} {
		users := []*clusterpb.User{{Name: "a", Grants: deployer(t, tt.a)}, {Name: "b", Grants: deployer(t, tt.b+" "+tt.added)}}
		got := Warnings(users, "b", deployer(t, tt.added))
		if len(got) != min(len(tt.want), 1) || !strings.Contains(strings.Join(got, ""), tt.want) {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestPathsNeedAFinalizedUpgrade(t *testing.T) {
	old, grants := &clusterpb.Cluster{Format: format.Fifth}, deployer(t, "name=acme name=acme/shop")
	if err := CheckFormat(old, grants[0]); err != nil {
		t.Errorf("a name without a slash: %v", err)
	}
	if err := CheckFormat(old, grants[1]); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("a path: %v, want FailedPrecondition", err)
	}
}
