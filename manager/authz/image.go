package authz

import (
	"context"
	"fmt"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
)

// callKey is the context key of an admittedCall whose objects are checked.
type callKey struct{}

// IsRestricted reports whether the caller in ctx is a user other than an admin.
func IsRestricted(ctx context.Context) bool { return ctx.Value(callKey{}) != nil }

// CheckImage returns PermissionDenied unless the caller in ctx has [access.ReadImage] or [access.WriteImage]
// for an image name. An empty name means an untagged image. The handler of a method with one of these
// permissions must call CheckImage for every name, because the guard cannot see the names: they are in an archive, a
// build or the node's store, not in the request.
func CheckImage(ctx context.Context, p access.Permission, name string) error {
	c, restricted := ctx.Value(callKey{}).(admittedCall)
	if !restricted {
		return nil
	}
	return c.on(c.store.State()).image(p, name)
}

// CheckPrune returns PermissionDenied unless the caller in ctx may prune.
func CheckPrune(ctx context.Context) error {
	c, restricted := ctx.Value(callKey{}).(admittedCall)
	if !restricted {
		return nil
	}
	return access.Check(c.on(c.store.State()).user, access.PruneSystem)
}

// CheckBaseImage returns PermissionDenied unless the caller in ctx may build on a local image. If the image is in the
// scope of any scoped deployer, the caller needs [access.ReadImage] for it. All other images are shared: any user may
// build on them, just as any service may run them.
func CheckBaseImage(ctx context.Context, name string) error {
	c, restricted := ctx.Value(callKey{}).(admittedCall)
	if !restricted {
		return nil
	}
	r, err := image.Parse(name)
	if err != nil {
		return err
	}
	st := c.store.State()
	for _, u := range claims.Users(st) {
		if access.Allows(u, access.WriteImage, access.Image(r)) && !access.AllowsAll(u, access.WriteImage) {
			return c.on(st).image(access.ReadImage, name)
		}
	}
	return nil
}

// image checks a permission for a repository. A user who writes an image determines the code of every service that
// uses the image's repository. The user must therefore be allowed to update all of those services.
func (s *Scope) image(p access.Permission, name string) error {
	r, err := image.Parse(name)
	if err != nil && name != "" {
		return err
	}
	if err := s.check(p, access.Image(r)); err != nil || p != access.WriteImage {
		return err
	}
	for svc := range s.st.Services() {
		for _, t := range claims.Specs(s.st, svc) {
			if usesRepository(t, r.Repository) && !s.mayChooseCode(svc, t) {
				return access.CheckAdmin(s.user, fmt.Sprintf("changing image %s, which is used by a service that the user may not update,", text.Quote(r.FamiliarName())))
			}
		}
	}
	return nil
}

func (s *Scope) mayChooseCode(svc *clusterpb.Service, t *clusterpb.TaskSpec) bool {
	o := serviceObject(svc)
	return access.Allows(s.user, access.UpdateService, o) && s.checkCode(o, t, t, claims.Files(s.st, svc)...) == nil
}

func usesRepository(t *clusterpb.TaskSpec, repository string) bool {
	for name := range pod.Images(t) {
		if r, err := image.Parse(name); err == nil && r.Repository == repository {
			return true
		}
	}
	return false
}
