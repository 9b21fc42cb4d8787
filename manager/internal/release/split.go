package release

import (
	"slices"

	"github.com/muster/muster/internal/image/imageupdate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// Split returns the uses of each tag that a stack runs in several versions. It omits the tags of a rollout or run in
// progress, which ends in one version or in a finding of its own.
func Split(st *state.State, name string) map[string][]imageupdate.Image {
	byTag := make(map[string][]imageupdate.Image)
	for _, svc := range state.StackServices(st, name) {
		for _, i := range imageupdate.All(svc) {
			if StackOf(st, svc) != "" && TagOf(i) != "" && i.Running() != "" {
				byTag[TagOf(i)] = append(byTag[TagOf(i)], i)
			}
		}
	}
	for tag, uses := range byTag {
		differs := slices.ContainsFunc(uses, func(i imageupdate.Image) bool { return !isSameVersion(uses, i.Running(), uses[0].Running()) })
		if !differs || slices.ContainsFunc(uses, isChanging) {
			delete(byTag, tag)
		}
	}
	return byTag
}

// isSameVersion reports whether the check of any use has found two digests to be the same image.
func isSameVersion(uses []imageupdate.Image, a, b string) bool {
	return slices.ContainsFunc(uses, func(i imageupdate.Image) bool { return i.Same(a, b) })
}

func isChanging(i imageupdate.Image) bool {
	return IsBusy(i.Service) && !i.Service.GetPausedToZero()
}

// LeftBehind returns the services that keep a deploy's image, although svc has been rolled back from it. It omits those with
// the tag of svc, which [Split] reports, and those that still wait to run the image.
func LeftBehind(st *state.State, svc *clusterpb.Service) []*clusterpb.Service {
	if IsBusy(svc) {
		return nil
	}
	return slices.DeleteFunc(StillOnRelease(st, svc), func(other *clusterpb.Service) bool {
		isWaiting := other.GetPrerequisites() != nil && WouldBeUnmigrated(other, svc)
		return isWaiting || !staysBehind(st, other, svc) || TagOf(mainImage(other)) == TagOf(mainImage(svc))
	})
}
