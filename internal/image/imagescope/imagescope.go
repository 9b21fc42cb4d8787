// Package imagescope reviews the grants that select images by name. It is pure.
package imagescope

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/stack"
)

// CheckFormat returns FailedPrecondition for a grant that the managers of an earlier release cannot evaluate.
func CheckFormat(c *clusterpb.Cluster, g *clusterpb.Grant) error {
	if !isPath(g) {
		return nil
	}
	return feature.ImagePaths.Require(c, "a scope with a slash")
}

func isPath(g *clusterpb.Grant) bool { return strings.Contains(g.GetNamePattern(), "/") }

// Warnings reviews the grants that were just added to the named user. It returns a warning for each other user who now
// shares image names with that user, but not all services.
func Warnings(users []*clusterpb.User, name string, added []*clusterpb.Grant) (warnings []string) {
	i := slices.IndexFunc(users, func(u *clusterpb.User) bool { return u.GetName() == name })
	if i < 0 {
		return nil
	}
	after := users[i]
	kept := slices.DeleteFunc(slices.Clone(after.GetGrants()), func(g *clusterpb.Grant) bool { return access.HasGrant(added, g) })
	before := &clusterpb.User{Name: name, Grants: kept}
	for _, other := range users {
		if c := conflict(other, after); c != "" && c != conflict(other, before) {
			warnings = append(warnings, c)
		} else if c := conflict(after, other); c != "" && c != conflict(before, other) {
			warnings = append(warnings, c)
		}
	}
	return warnings
}

// conflict describes how another user's grants keep the owner's services from running the owner's builds, or returns "".
func conflict(owner, other *clusterpb.User) string {
	images := sharedImages(owner, other)
	i := slices.IndexFunc(owner.GetGrants(), func(g *clusterpb.Grant) bool {
		return !isPath(g) && mayUpdate(owner, g) && !mayUpdate(other, g)
	})
	if images == "" || i < 0 || access.AllowsAll(owner, access.WriteImage) {
		return ""
	}
	return fmt.Sprintf("%s and %s can both replace the images of name=%s, but %[2]s may not update the services of %[4]s: "+
		"those services can run such an image only after it is pushed; give each team its own path, such as name=ORGANIZATION/PROJECT",
		cmp.Or(owner.GetName(), "an OIDC group"), cmp.Or(other.GetName(), "an OIDC group"), images, access.FormatGrant(owner.GetGrants()[i]))
}

// sharedImages returns a pattern of images that the owner may write through a name, and that the other user may write too.
func sharedImages(owner, other *clusterpb.User) string {
	byName := &clusterpb.User{Grants: slices.DeleteFunc(slices.Clone(owner.GetGrants()), func(g *clusterpb.Grant) bool { return g.GetStack() != "" })}
	for _, g := range slices.Concat(owner.GetGrants(), other.GetGrants()) {
		images := access.Object{Kind: event.Image, Name: cmp.Or(g.GetNamePattern(), g.GetStack())}
		if images.Name != "" && access.Allows(byName, access.WriteImage, images) && access.Allows(other, access.WriteImage, images) {
			return images.Name
		}
	}
	return ""
}

// mayUpdate reports whether a user may update the services in the scope of a grant. Each * represents itself.
func mayUpdate(u *clusterpb.User, g *clusterpb.Grant) bool {
	labels := map[string]string{stack.Label: g.GetStack()}
	maps.Copy(labels, g.GetLabels())
	return access.Allows(u, access.UpdateService, access.Object{Kind: event.Service, Name: cmp.Or(g.GetNamePattern(), g.GetStack()+"_*"), Labels: labels})
}
