package admit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/volume/anonymous"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// checkImageUpdates rejects an image update whose new image declares a volume that no mount covers. The image may have
// moved its data there, and would then start empty.
func checkImageUpdates(r Result) error {
	for _, s := range r.Services {
		isImageUpdate := s.replacesTasks() && s.New.GetUpdate().GetImageUpdate()
		added := newImageVolumes(s.Old, s.New)
		if !isImageUpdate || len(added) == 0 || !hasKnownVolumes(s.Old) {
			continue
		}
		name, task, remedy := s.New.GetSpec().GetName(), s.New.GetSpec().GetTask(), "mount a volume there"
		if !pod.IsKubernetes(task) {
			remedy += fmt.Sprintf(`, or run "muster service update --image %s --keep-image-volumes %s"`, pod.Main(task).GetImage(), name)
		}
		return errtext.Preconditionf("the new image of service %s declares the volume %s, which no mount covers, "+
			"so its data would be lost with each update: %s", name, added[0], remedy)
	}
	return nil
}

// hasKnownVolumes reports whether the managers have read the images of a service. They have not for an unresolved tag, as
// in a Kubernetes workload, or for a digest that a client has resolved.
func hasKnownVolumes(svc *clusterpb.Service) bool {
	for name := range pod.Images(svc.GetSpec().GetTask()) {
		if imageupdate.Digest(name) != "" || pod.Resolved(svc.GetImages(), name) == nil {
			return false
		}
	}
	return true
}

// replacesTasks reports whether the change starts a rollout. A job has none.
func (s Service) replacesTasks() bool {
	return s.Old != nil && s.Old.GetSpecVersion() != s.New.GetSpecVersion() && !spec.IsJob(s.New.GetSpec())
}

// unreportedDataWarnings applies while nodes may run a release that neither reports nor keeps anonymous volumes.
func unreportedDataWarnings(s Service) (warnings []string) {
	for _, at := range append(spec.AnonymousVolumes(s.Old), anonymousMounts(s.Old.GetSpec())...) {
		warnings = append(warnings, fmt.Sprintf("service %s loses any data in its anonymous volume %s: "+
			`after "muster swarm upgrade --finalize", nodes report such data and keep it for a day`, s.New.GetSpec().GetName(), at))
	}
	return warnings
}

// imageVolumeWarnings warns about image volumes that are deleted with their tasks. It omits problems
// that existed before the write, and jobs, which often use only the client of a database's image.
func imageVolumeWarnings(_ Result, s Service) []Objection {
	if spec.IsJob(s.New.GetSpec()) {
		return nil
	}
	added := newImageVolumes(s.Old, s.New)
	if len(added) == 0 {
		return nil
	}
	loss := warning.Textf("data written to the image's %s is lost with each update, reboot or move of a task: ", volumesAt(added))
	return []Objection{{Text: loss.With("keep it with {} or a mount", warning.KeepImageVolumes)}}
}

// volumesAt names the volumes at some targets: "volume /a", or "volumes /a, /b".
func volumesAt(targets []string) string {
	if len(targets) == 1 {
		return "volume " + targets[0]
	}
	return "volumes " + strings.Join(targets, ", ")
}

func newImageVolumes(old, svc *clusterpb.Service) []string {
	known := spec.AnonymousVolumes(old)
	return slices.DeleteFunc(spec.AnonymousVolumes(svc), func(at string) bool { return slices.Contains(known, at) })
}

// anonymousMountWarnings warns about a service's new anonymous volumes. Compose keeps their data when it
// recreates a container, so the author of a Compose file may rely on that.
func anonymousMountWarnings(_ *state.State, old, svc *clusterpb.Service) (warnings []string) {
	known := anonymousMounts(old.GetSpec())
	added := slices.DeleteFunc(anonymousMounts(svc.GetSpec()), func(at string) bool { return slices.Contains(known, at) })
	if spec.IsJob(svc.GetSpec()) || len(added) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("data written to the anonymous %s is lost with each update, "+
		"reboot or move of a task: keep it by giving the volume a name", volumesAt(added))}
}

// anonymousMounts returns the targets of a service's writable mounts of unnamed volumes on the node's disk.
func anonymousMounts(s *clusterpb.ServiceSpec) (targets []string) {
	for _, m := range pod.Mounts(s.GetTask()) {
		if anonymous.Is(m) {
			targets = append(targets, m.GetTarget())
		}
	}
	return targets
}
