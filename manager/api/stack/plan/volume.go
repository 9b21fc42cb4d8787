package plan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/volume/policy"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/protect"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/fields"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// planVolume creates a volume or changes its labels and availability. Any other change would
// require a new volume and lose the data.
func (p *planner) planVolume(want *clusterpb.DeclaredVolume) error {
	k := volumeKey(want.GetSpec())
	p.next.Objects.Volumes = append(p.next.Objects.Volumes, want)
	v := volumeapi.Named(p.before, k.name)
	o := p.list(k, v, stack.Keep)
	if v == nil || v.GetRemoved() {
		p.warnings = append(p.warnings, protect.Warnings(p.before, want.GetSpec())...)
		o.Action, o.Object.Id = stack.Create, k.name
		p.change.NewVolumes = append(p.change.NewVolumes, &raftpb.CreateVolume{Spec: want.GetSpec(), Policy: want.GetPolicy()})
		return nil
	}
	if stack.Of(v.GetSpec()) == "" { // for example, a volume that was restored from a backup
		if find(p.base.GetObjects().GetVolumes(), volumeKey, k) == nil {
			p.warn("%s already exists and belongs to no stack: it is used as is", k)
		}
		updateVolume(p, o, v, withProtection(p, v, want))
		return nil
	}
	if err := checkOwner(k, stack.Of(v.GetSpec()), p.request.GetStack()); err != nil {
		return err
	}
	live := &clusterpb.DeclaredVolume{Spec: v.GetSpec(), Policy: v.GetPolicy()}
	if differs := fields.Diff(immutableFields(live), immutableFields(want)); len(differs) > 0 {
		return fmt.Errorf("%s cannot be changed (%s): give it another name, or remove it with its data: %w",
			k, fieldNames(differs), errdefs.ErrFailedPrecondition)
	}
	base := cmp.Or(find(p.base.GetObjects().GetVolumes(), volumeKey, k), live)
	from, to, manual := mutableFields(base, v), mutableFields(want, v), manualSettings(p, v, want)
	for _, s := range []*clusterpb.VolumeSpec{from.GetSpec(), to.GetSpec()} {
		s.Labels = policy.Replace(s.GetLabels(), policy.Settings(s.GetLabels(), manual))
	}
	updateVolume(p, o, v, reconcile(p, o, from, mutableFields(live, v), to))
	return nil
}

// manualSettings returns the backup and standby settings of v that neither the previous nor the new declaration has.
// They are not drift, so that a deploy never ends the backups that a user has enabled with "volume update".
func manualSettings(p *planner, v *clusterpb.Volume, want *clusterpb.DeclaredVolume) map[string]string {
	base := find(p.base.GetObjects().GetVolumes(), volumeKey, volumeKey(want.GetSpec()))
	manual := policy.Settings(v.GetSpec().GetLabels())
	for label := range policy.Settings(base.GetSpec().GetLabels(), storedClaimSettings(p, want), want.GetSpec().GetLabels()) {
		delete(manual, label)
	}
	return manual
}

// storedClaimSettings returns the settings of a volume's PersistentVolumeClaim before the write, if it has a claim.
func storedClaimSettings(p *planner, v *clusterpb.DeclaredVolume) map[string]string {
	resource, name, _ := strings.Cut(kubename.Owner(v.GetSpec().GetLabels()), "/")
	stored, _ := state.Document(p.before, state.DocumentID(p.request.GetStack(), &clusterpb.Document{Resource: resource, Name: name}))
	var claim struct {
		Metadata struct{ Labels, Annotations map[string]string }
	}
	if json.Unmarshal(stored.GetContent(), &claim) != nil {
		return nil
	}
	return policy.Settings(claim.Metadata.Labels, claim.Metadata.Annotations)
}

// withProtection returns the mutable fields of v, with only the backup and standby settings of a declaration.
func withProtection(p *planner, v *clusterpb.Volume, want *clusterpb.DeclaredVolume) *clusterpb.DeclaredVolume {
	next := mutableFields(&clusterpb.DeclaredVolume{}, v)
	next.Spec.Labels = policy.Replace(v.GetSpec().GetLabels(), policy.Settings(manualSettings(p, v, want), want.GetSpec().GetLabels()))
	return next
}

// updateVolume gives v the mutable fields of next.
func updateVolume(p *planner, o *controlpb.PlannedObject, v *clusterpb.Volume, next *clusterpb.DeclaredVolume) {
	p.warnings = append(p.warnings, protect.Warnings(p.before, &clusterpb.VolumeSpec{Name: v.GetId(), Labels: next.GetSpec().GetLabels()})...)
	if o.Fields = fields.Diff(mutableFields(&clusterpb.DeclaredVolume{Spec: v.GetSpec()}, v), next); len(o.GetFields()) > 0 {
		o.Action = stack.Change
		p.change.Volumes = append(p.change.Volumes, &raftpb.UpdateVolume{
			Name: v.GetId(), Version: v.GetVersion(), Labels: next.GetSpec().GetLabels(), Availability: next.GetPolicy().GetAvailability(),
		})
	}
}

// mutableFields returns the mutable fields of volume v. If the declaration omits the availability, the volume keeps its
// current availability.
func mutableFields(d *clusterpb.DeclaredVolume, v *clusterpb.Volume) *clusterpb.DeclaredVolume {
	return &clusterpb.DeclaredVolume{
		Spec:   &clusterpb.VolumeSpec{Labels: d.GetSpec().GetLabels()},
		Policy: &clusterpb.VolumePolicy{Availability: cmp.Or(d.GetPolicy().GetAvailability(), volume.Availability(v))},
	}
}

// immutableFields returns the immutable fields of a volume.
func immutableFields(d *clusterpb.DeclaredVolume) *clusterpb.DeclaredVolume {
	d = proto.CloneOf(d)
	d.Spec.Labels = nil
	if d.GetPolicy() != nil {
		d.Policy.Availability = clusterpb.VolumePolicy_AVAILABILITY_UNSPECIFIED
	}
	return d
}

// anonymousWarnings warns about a service's anonymous volumes. Compose keeps their data when it
// recreates a container, so the author of a Compose file may rely on that.
func anonymousWarnings(svc *clusterpb.Service) (warnings []string) {
	for _, at := range anonymousMounts(svc) {
		warnings = append(warnings, fmt.Sprintf("data written to the anonymous volume %s is lost with each update, reboot or move of a task: keep it by giving the volume a name", at))
	}
	return warnings
}

// anonymousMounts returns the targets of a service's writable mounts of unnamed volumes on the node's disk.
func anonymousMounts(svc *clusterpb.Service) (targets []string) {
	for _, m := range pod.Mounts(svc.GetSpec().GetTask()) {
		if v := m.GetVolume().GetVolume(); m.GetVolume() != nil && v.GetName() == "" && !volume.IsExternal(v) && !m.GetReadOnly() {
			targets = append(targets, m.GetTarget())
		}
	}
	return targets
}
