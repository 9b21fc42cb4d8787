package access

import (
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
)

func TestScopesCoverImagesByRepository(t *testing.T) {
	for grant, names := range map[string]map[string]bool{
		"deployer,stack=shop": {
			"shop": true, "shop/web:1": true, "shop_web": true, "registry.example:5000/shop/web": true, "localhost/shop": true,
			"shop-admin": false, "shopping/web": false, "billing/shop": false, "shop.example/web": false, "": false,
		},
		"deployer,name=web-*": {"web-api": true, "web-api/debug": true, "web": false, "team/web-api": false},
		"deployer,name=acme/shop": {
			"acme/shop": true, "ghcr.io/acme/shop/web:1": true,
			"acme": false, "ghcr.io/acme/blog/web": false, "ghcr.io/acme/shop-admin": false, "ghcr.io/other/acme/shop": false, "": false,
		},
		"deployer,name=*/shop":              {"ghcr.io/acme/shop/web": true, "ghcr.io/shop/web": false, "acme/a/shop": false},
		"deployer,name=r.example:5000/acme": {"r.example:5000/acme/web": true, "ghcr.io/acme/web": false, "acme/web": false},
		"deployer,stack=shop,name=*_web":    {"shop_web": true, "shop_db": false},
		"deployer,stack=shop,label=team=a":  {"shop/web": false},
		"deployer":                          {"nginx": true, "": true},
		"viewer":                            {"nginx": false},
	} {
		g, err := ParseGrant(grant)
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range names {
			r, _ := image.Parse(name)
			if got := Allows(&clusterpb.User{Grants: []*clusterpb.Grant{g}}, WriteImage, Image(r)); got != want {
				t.Errorf("%s may write %q: %v, want %v", grant, name, got, want)
			}
		}
	}
}

func TestInvalidImagePaths(t *testing.T) {
	for _, scope := range []string{
		"name=acme/", "name=/acme", "name=acme//shop", "name=Acme/shop", "name=acme/shop:1", "name=acme/[a-z]", "name=[::1]/acme",
		"stack=acme/shop", "stack=shop,name=acme/shop", "name=acme/shop,label=a=b",
	} {
		if _, err := ParseGrant("deployer," + scope); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%s: error = %v, want InvalidArgument", scope, err)
		}
	}
}
