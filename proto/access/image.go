package access

import (
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
)

const imageKind = "image"

// Image returns the Object for the images of a repository. Scopes are matched against the first part of the
// repository's path, which follows the registry:
//
//   - stack=shop covers shop, shop/web, shop_web and registry.example/shop/web.
//   - name=web-* covers web-api and web-api/debug.
//   - A scope with a label covers no image, because the author of an image chooses its labels.
//
// The zero reference is an untagged image, which is in no scope.
func Image(r image.Ref) Object { return Object{Kind: imageKind, Name: r.FamiliarName()} }

func coversImage(g *clusterpb.Grant, repository string) bool {
	first, _, _ := strings.Cut(strings.TrimPrefix(repository, image.RegistryOf(repository)+"/"), "/")
	return len(g.GetLabels()) == 0 &&
		(g.GetNamePattern() == "" || matches(g.GetNamePattern(), first)) &&
		(g.GetStack() == "" || matches(g.GetStack(), first) || matches(g.GetStack()+"_*", first))
}
