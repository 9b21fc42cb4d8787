package plan

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/internal/release"
	"github.com/muster/muster/manager/resolver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
)

// heldTag is a tag that a deploy does not move, because of one service's image updates.
type heldTag struct {
	by     imageupdate.Image
	reason release.Hold
}

// holdImages undoes the lookups that would move a tag against the image updates of a service. The other services with
// that tag stay with it.
func (p *planner) holdImages(services []*nextService, held map[string]heldTag) {
	for _, s := range services {
		for i, latest := range s.images {
			ref, _ := image.Parse(latest.GetImage()) // the lookup has parsed it
			h, ok := held[ref.Name()]
			if !ok {
				continue
			}
			kept := pod.Resolved(h.by.Service.GetImages(), h.by.Name)
			if h.reason != release.Unchanged {
				kept = cmp.Or(pod.Resolved(s.live.GetImages(), latest.GetImage()), kept)
			}
			s.images[i] = proto.CloneOf(kept)
			s.images[i].Image = latest.GetImage()
			if s.live == h.by.Service && h.reason != release.Unchanged {
				p.reportHold(s, h)
			}
		}
	}
}

func (p *planner) reportHold(s *nextService, h heldTag) {
	p.warn("%s: image %q: the service keeps its version, because %s; to move the tag now, deploy with --update-images",
		serviceKey(s.GetSpec()), h.by.Name, h.reason)
	p.kept = append(p.kept, h.by.Name)
	if h.reason == release.Rejected {
		p.rejected = append(p.rejected, h.by.Name)
	}
}

// heldTags returns the tags to keep, by their normalized names. Image updates do not follow a built or loaded image.
// found has the result of each service's lookups.
func (p *planner) heldTags(services []*nextService, found []service.FallbackPolicy, now time.Time) map[string]heldTag {
	held := make(map[string]heldTag)
	for n, s := range services {
		for _, i := range imageupdate.All(s.live) {
			latest, isResolved := found[n].Found(i.Name)
			running := pod.Resolved(s.live.GetImages(), i.Name).GetPinned()
			hasMoved := isResolved && running != "" && running != latest.Image.GetPinned()
			if !hasMoved || s.GetSpec().GetImageUpdates() == nil {
				continue
			}
			var reason release.Hold
			switch _, isLocal := resolver.Stored(p.before, i.Name); {
			case pod.Resolved(s.images, i.Name).GetPinned() == running:
				reason = release.Unchanged
			case !isLocal && !p.request.GetUpdateImages():
				reason = release.HoldOf(i, s.GetSpec(), latest, now)
			}
			if reason > held[release.TagOf(i)].reason {
				held[release.TagOf(i)] = heldTag{by: i, reason: reason}
			}
		}
	}
	return held
}

// checkSnapshotVolumes rejects a job that asks for the snapshot of a volume that no service of the stack writes to.
func (p *planner) checkSnapshotVolumes(services []*nextService) error {
	specs := make([]*clusterpb.ServiceSpec, 0, len(services))
	for _, s := range services {
		specs = append(specs, s.GetSpec())
	}
	for _, svc := range p.members.services {
		if p.objects[serviceKey(svc.GetSpec())] == nil { // it is not declared, and may stay
			specs = append(specs, svc.GetSpec())
		}
	}
	for _, s := range services {
		for _, name := range s.GetSpec().GetJob().GetSnapshotBefore() {
			if !slices.ContainsFunc(specs, func(writer *clusterpb.ServiceSpec) bool { return release.Writes(writer, name) }) {
				return serviceKey(s.GetSpec()).wrap(errtext.Invalidf("snapshot_before: no service of the stack writes to volume %s", name))
			}
		}
	}
	return nil
}
