package plan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/volume/policy"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/protect"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/fields"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// planVolume creates a volume or changes its labels, availability and scope. Any other change would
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
	if stack.Of(v.GetSpec()) == "" {
		p.planAdopted(o, v, want)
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
	from, to, manual := mutableFields(base, v), mutableFields(want, v), p.manualSettings(v, want)
	for _, s := range []*clusterpb.VolumeSpec{from.GetSpec(), to.GetSpec()} {
		s.Labels = policy.Replace(s.GetLabels(), policy.Settings(s.GetLabels(), manual))
	}
	next := reconcile(p, o, from, mutableFields(live, v), to)
	scope, err := p.nextScope(v, want)
	next.Policy.Scope = scope
	p.updateVolume(o, v, next)
	return err
}

// planAdopted applies the backup and standby settings, the availability and the scope of a declaration to a volume that
// belongs to no stack, such as one that Compose created or that was restored from a backup.
func (p *planner) planAdopted(o *controlpb.PlannedObject, v *clusterpb.Volume, want *clusterpb.DeclaredVolume) {
	k, live := volumeKey(want.GetSpec()), &clusterpb.DeclaredVolume{Spec: v.GetSpec(), Policy: v.GetPolicy()}
	base := find(p.base.GetObjects().GetVolumes(), volumeKey, k)
	// A volume with the stack's prefix is expected: the stack takes over from the Compose project of the same name.
	if base == nil && !strings.HasPrefix(k.name, p.request.GetStack()+"_") {
		p.warn("%s already exists and belongs to no stack: it is used as is", k)
	}
	if base == nil || v.GetVersion() == 0 || v.GetCreatedAt().AsTime().After(p.base.GetCreatedAt().AsTime()) {
		base = live // no deploy has written to this volume
	}
	manual := p.manualSettings(v, want)
	next := reconcile(p, o, withSettings(v, base, manual), mutableFields(live, v), withSettings(v, want, manual))
	scope, err := p.nextScope(v, want)
	if next.Policy.Scope = scope; err != nil {
		p.warn("%s keeps its scope: %s", k, errtext.Line(err))
	}
	ignored := fields.Diff(immutableFields(live), immutableFields(want))
	if ignored = slices.DeleteFunc(ignored, func(c *controlpb.FieldChange) bool { return c.GetTo() == "" }); len(ignored) > 0 {
		p.warn("%s existed before the stack, so these settings are ignored: %s", k, fieldNames(ignored))
	}
	p.updateVolume(o, v, next)
}

// nextScope returns the scope that a declaration gives to v. A scope that no declaration has set is kept. With an error,
// it returns the current scope.
func (p *planner) nextScope(v *clusterpb.Volume, want *clusterpb.DeclaredVolume) (clusterpb.VolumePolicy_Scope, error) {
	current, next := v.GetPolicy().GetScope(), want.GetPolicy().GetScope()
	base := find(p.base.GetObjects().GetVolumes(), volumeKey, volumeKey(want.GetSpec()))
	if next == current || cmp.Or(next, base.GetPolicy().GetScope()) == clusterpb.VolumePolicy_SCOPE_UNSPECIFIED {
		return current, nil
	}
	if err := volumeapi.CheckScope(p.before, v, next); err != nil {
		return current, err
	}
	return next, nil
}

// manualSettings returns the backup and standby settings of v that neither the previous nor the new declaration has.
// They are not drift, so that a deploy never ends the backups that a user has enabled with "volume update".
func (p *planner) manualSettings(v *clusterpb.Volume, want *clusterpb.DeclaredVolume) map[string]string {
	base := find(p.base.GetObjects().GetVolumes(), volumeKey, volumeKey(want.GetSpec()))
	manual := policy.Settings(v.GetSpec().GetLabels())
	for label := range policy.Settings(base.GetSpec().GetLabels(), p.storedClaimSettings(want), want.GetSpec().GetLabels()) {
		delete(manual, label)
	}
	return manual
}

// storedClaimSettings returns the settings of a volume's PersistentVolumeClaim before the write, if it has a claim.
func (p *planner) storedClaimSettings(v *clusterpb.DeclaredVolume) map[string]string {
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

// withSettings returns the mutable fields of v, with the manual settings and those of the declaration d.
func withSettings(v *clusterpb.Volume, d *clusterpb.DeclaredVolume, manual map[string]string) *clusterpb.DeclaredVolume {
	next := mutableFields(d, v)
	next.Spec.Labels = policy.Replace(v.GetSpec().GetLabels(), policy.Settings(manual, d.GetSpec().GetLabels()))
	return next
}

// updateVolume gives v the mutable fields of next.
func (p *planner) updateVolume(o *controlpb.PlannedObject, v *clusterpb.Volume, next *clusterpb.DeclaredVolume) {
	p.warnings = append(p.warnings, protect.Warnings(p.before, &clusterpb.VolumeSpec{Name: v.GetId(), Labels: next.GetSpec().GetLabels()})...)
	if o.Fields = fields.Diff(mutableFields(&clusterpb.DeclaredVolume{Spec: v.GetSpec()}, v), next); len(o.GetFields()) == 0 {
		return
	}
	update := &raftpb.UpdateVolume{Name: v.GetId(), Version: v.GetVersion(), Labels: next.GetSpec().GetLabels(), Availability: next.GetPolicy().GetAvailability()}
	if scope := next.GetPolicy().GetScope(); scope != v.GetPolicy().GetScope() {
		update.Scope = &scope
	}
	o.Action, p.change.Volumes = stack.Change, append(p.change.Volumes, update)
}

// mutableFields returns the mutable fields of volume v. If the declaration omits the availability, the volume keeps its
// current availability. The scope is the current one; see nextScope.
func mutableFields(d *clusterpb.DeclaredVolume, v *clusterpb.Volume) *clusterpb.DeclaredVolume {
	return &clusterpb.DeclaredVolume{
		Spec:   &clusterpb.VolumeSpec{Labels: d.GetSpec().GetLabels()},
		Policy: &clusterpb.VolumePolicy{Availability: cmp.Or(d.GetPolicy().GetAvailability(), volume.Availability(v)), Scope: v.GetPolicy().GetScope()},
	}
}

// immutableFields returns the immutable fields of a volume.
func immutableFields(d *clusterpb.DeclaredVolume) *clusterpb.DeclaredVolume {
	d = proto.CloneOf(d)
	d.Spec.Labels = nil
	d.Policy = cmp.Or(d.GetPolicy(), new(clusterpb.VolumePolicy))
	d.Policy.Availability, d.Policy.Scope = clusterpb.VolumePolicy_AVAILABILITY_UNSPECIFIED, clusterpb.VolumePolicy_SCOPE_UNSPECIFIED
	return d
}
