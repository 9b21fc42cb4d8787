package access

import (
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
)

const imageKind = "image"

// Image returns the Object for the images of a repository. Scopes are matched against the first part of the
// repository's path, which follows the registry:
//
//   - stack=shop covers shop, shop/web, shop_web and registry.example/shop/web.
//   - name=web-* covers web-api and web-api/debug.
//   - name=acme/shop covers acme/shop and registry.example/acme/shop/web: each slash in a name adds a part. Such a name
//     may begin with a registry.
//   - A scope with a label covers no image, because the author of an image chooses its labels.
//
// The zero reference is an untagged image, which is in no scope.
func Image(r image.Ref) Object { return Object{Kind: imageKind, Name: r.FamiliarName()} }

func coversImage(g *clusterpb.Grant, repository string) bool {
	registry := image.RegistryOf(repository) + "/"
	parts := strings.Split(strings.TrimPrefix(repository, registry), "/")
	name := strings.TrimPrefix(g.GetNamePattern(), registry)
	depth := min(strings.Count(name, "/")+1, len(parts))
	return len(g.GetLabels()) == 0 &&
		(g.GetNamePattern() == "" || matches(name, strings.Join(parts[:depth], "/"))) &&
		(g.GetStack() == "" || matches(g.GetStack(), parts[0]) || matches(g.GetStack()+"_*", parts[0]))
}

// validateImagePath checks a grant whose name has a slash. Only images have such names.
func validateImagePath(g *clusterpb.Grant) error {
	pattern := g.GetNamePattern()
	r, err := image.Parse(strings.ReplaceAll(pattern, "*", "x"))
	isRepository := err == nil && r.Tag == "" && isWord(pattern, "_.-*/:") && pattern == strings.ToLower(pattern)
	switch {
	case !isRepository:
		return errtext.Invalidf("pattern %s: a name with a slash selects images: use a lower-case path without a tag, such as acme/shop", text.Quote(pattern))
	case g.GetStack() != "" || len(g.GetLabels()) > 0:
		return errtext.Invalidf("pattern %s selects images, which have no stack or label: grant it as a separate role", text.Quote(pattern))
	}
	return nil
}
