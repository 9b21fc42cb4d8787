package release

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/image/imageupdate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
)

// Hold is the reason why a deploy keeps the digest of a tag that has moved.
type Hold int

// The reasons. A greater one takes precedence.
const (
	NotHeld Hold = iota
	// Unchanged: the tag has moved only for platforms that the service does not run on.
	Unchanged
	Rejected
	TooNew
	Scheduled
	// OtherStack: another stack's deploy made the tag's build.
	OtherStack
	// Undone: the stack was rolled back from the tag's build.
	Undone
)

// HoldOf returns the reason to keep the running digest of an image instead of the latest one. next is the spec to deploy.
func HoldOf(i imageupdate.Image, next *clusterpb.ServiceSpec, latest image.Resolution, now time.Time) Hold {
	policy := next.GetImageUpdates()
	minAge := policy.GetMinAge().AsDuration()
	hasMatured := i.Matches(latest, i.Check.GetLatest()) && !now.Before(i.Check.GetSeenAt().AsTime().Add(minAge))
	isRejected := slices.ContainsFunc(i.Service.GetRejectedDigests(), func(digest string) bool { return i.Matches(latest, digest) })
	switch {
	case policy.GetSchedule() != "":
		return Scheduled
	case minAge > 0 && !hasMatured:
		return TooNew
	// A service without the mode apply gets its images from deploys, which must be repeatable after a failure.
	case imageupdate.Applies(next) && isRejected:
		return Rejected
	}
	return NotHeld
}

// HoldOfBuild returns the reason for a stack to leave out the built or loaded image that a tag's record names. The
// record may be nil. A user who sets the tag again replaces the record, and thereby ends the hold.
func HoldOfBuild(tag *clusterpb.ImageTag, stack string) Hold {
	switch builders := tag.GetImage().GetBuiltFor(); {
	case tag.GetWithdrawn():
		return NotHeld
	case slices.Contains(tag.GetRolledBackIn(), stack):
		return Undone
	case len(builders) > 0 && !slices.Contains(builders, stack):
		return OtherStack
	}
	return NotHeld
}

// String completes a sentence about the service that keeps its version.
func (h Hold) String() string {
	return [...]string{
		Rejected: "it was rolled back from the latest one", TooNew: "the latest one has not reached its minimum age",
		Scheduled: "its image updates have a schedule", OtherStack: "the latest build is from the deploy of another stack",
		Undone: "the stack was rolled back from the latest build",
	}[h]
}
