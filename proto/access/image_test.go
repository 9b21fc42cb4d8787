package access

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
)

func TestScopesCoverImagesByRepository(t *testing.T) {
	for grant, names := range map[string]map[string]bool{
		"deployer,stack=shop": {
			"shop": true, "shop/web:1": true, "shop_web": true, "registry.example:5000/shop/web": true, "localhost/shop": true,
			"shop-admin": false, "shopping/web": false, "billing/shop": false, "shop.example/web": false, "": false,
		},
		"deployer,name=web-*":              {"web-api": true, "web-api/debug": true, "web": false, "team/web-api": false},
		"deployer,stack=shop,name=*_web":   {"shop_web": true, "shop_db": false},
		"deployer,stack=shop,label=team=a": {"shop/web": false},
		"deployer":                         {"nginx": true, "": true},
		"viewer":                           {"nginx": false},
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
