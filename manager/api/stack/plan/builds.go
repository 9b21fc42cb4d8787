package plan

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// shortDigest is the length of "sha256:" and the 12 digits that lists of images show.
const shortDigest = 19

// keepBuilds undoes the lookups that would move a service to a build that the user has not asked for. A service that
// is new to the tag gets the version of the stack's other services.
func (p *planner) keepBuilds(services []*nextService) {
	if p.restored != nil || p.request.GetUpdateImages() {
		return
	}
	for _, s := range services {
		p.confirmUndoneBuilds(s, services)
		for i, latest := range s.images {
			tag, reason := p.buildOf(latest.GetImage())
			if reason == release.NotHeld || imageupdate.Digest(latest.GetPinned()) != tag.GetImage().GetDigest() {
				continue
			}
			kept := p.versionToKeep(s, services, tag)
			if kept == nil || imageupdate.Digest(kept.GetPinned()) == tag.GetImage().GetDigest() {
				continue
			}
			s.images[i] = proto.CloneOf(kept)
			s.images[i].Image = latest.GetImage()
			p.reportKeptBuild(s, s.images[i], tag, reason)
		}
	}
}

// buildOf returns the record of the tag in an image name, and the reason to leave out its build.
func (p *planner) buildOf(name string) (*clusterpb.ImageTag, release.Hold) {
	ref, err := image.Parse(name)
	if err != nil || ref.IsPinned() {
		return nil, release.NotHeld
	}
	tag, _ := state.ImageTag(p.before, ref.Name())
	return tag, release.HoldOfBuild(tag, p.request.GetStack())
}

// versionToKeep returns the version of a tag that a service runs, or else that the stack runs, or nil. A service that
// is no longer declared counts last, because deploys have stopped updating it.
func (p *planner) versionToKeep(s *nextService, declared []*nextService, tag *clusterpb.ImageTag) *clusterpb.ResolvedImage {
	var live []*clusterpb.Service
	for _, other := range declared {
		live = append(live, other.live)
	}
	for _, candidates := range [][]*clusterpb.Service{{s.live}, live, p.members.services} {
		versions := runningVersions(candidates, tag.GetName())
		isEarlier := func(i *clusterpb.ResolvedImage) bool {
			return imageupdate.Digest(i.GetPinned()) != tag.GetImage().GetDigest()
		}
		if len(versions) > 0 {
			return versions[max(0, slices.IndexFunc(versions, isEarlier))]
		}
	}
	return nil
}

// runningVersions returns the digests to which services have resolved a tag. A service may be nil.
func runningVersions(services []*clusterpb.Service, tag string) (versions []*clusterpb.ResolvedImage) {
	for _, svc := range services {
		for _, i := range imageupdate.All(svc) {
			running := pod.Resolved(svc.GetImages(), i.Name)
			if release.TagOf(i) == tag && running.GetPinned() != "" {
				versions = append(versions, running)
			}
		}
	}
	return versions
}

// reportKeptBuild adds one warning for each tag.
func (p *planner) reportKeptBuild(s *nextService, kept *clusterpb.ResolvedImage, tag *clusterpb.ImageTag, reason release.Hold) {
	name := kept.GetImage()
	if slices.Contains(p.kept, name) {
		return
	}
	p.kept = append(p.kept, name)
	because := reason.String()
	if reason == release.OtherStack {
		because += " (" + stackplan.List(tag.GetImage().GetBuiltFor()) + ")"
	} else {
		p.undone = append(p.undone, name)
	}
	p.warn("%s: image %q: the stack keeps its version, %.*s, because %s; to run that build, deploy with --update-images",
		serviceKey(s.GetSpec()), name, shortDigest, imageupdate.Digest(kept.GetPinned()), because)
}

// confirmUndoneBuilds warns about each build that was rolled back and cannot be left out, because the stack runs no
// other version of its tag. It needs no lookup, because a client's plan for the prompt resolves no image.
func (p *planner) confirmUndoneBuilds(s *nextService, declared []*nextService) {
	for _, name := range imageNames(s.GetSpec()) {
		tag, reason := p.buildOf(name)
		if p.base == nil || reason != release.Undone || p.versionToKeep(s, declared, tag) != nil {
			continue
		}
		warning := fmt.Sprintf("%s: image %q: the stack was rolled back from this build, and has no other version to keep: "+
			"the deploy runs it again; to avoid that, build a fix first, or revert the compose file", serviceKey(s.GetSpec()), name)
		p.warnings = append(p.warnings, warning)
		p.toConfirm = append(p.toConfirm, warning)
	}
}

// rejectedImages returns the kept tags that fail the deploy. A build counts only if the deploy repeats one that was
// rolled back automatically: a pipeline must not turn green because it was started again.
func (p *planner) rejectedImages() []string {
	present := stack.Present(p.record)
	hasFailed := len(stack.RolledBack(present)) > 0
	isRepeated := proto.Equal(present.GetObjects(), p.next.GetObjects()) && file.Same(present.GetFiles(), p.next.GetFiles())
	if hasFailed && isRepeated {
		return slices.Concat(p.rejected, p.undone)
	}
	return p.rejected
}
