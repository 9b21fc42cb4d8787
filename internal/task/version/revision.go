package version

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// LeftInheritedImages reports whether a stack's revision has a service's rollout from an earlier revision, and a rollback
// that changed only digests has ended that rollout before the revision's end. Such a rollback says nothing about the revision.
func LeftInheritedImages(svc *clusterpb.Service, revision *clusterpb.StackRevision, end time.Time) bool {
	changesIt := func(c *clusterpb.ObjectChange) bool { return c.GetObject().GetId() == svc.GetId() }
	if slices.ContainsFunc(revision.GetChanges(), changesIt) {
		return false
	}
	specVersion := revision.GetRollouts()[svc.GetSpec().GetName()].GetSpecVersion()
	next := rollout.Present(svc)
	for _, r := range slices.Backward(svc.GetHistory()) {
		if r.GetSpecVersion() == specVersion && verdictOf(r) == RolledBack {
			next = proto.CloneOf(next)
			next.Images = r.GetImages()
			return next.GetCreatedAt().AsTime().Before(end) && Same(r, next)
		}
		next = r
	}
	return false
}
