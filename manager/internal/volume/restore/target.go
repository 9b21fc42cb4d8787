package restore

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/repokey"
	"github.com/muster/muster/internal/volume/restrict"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/volume/definition"
	"github.com/muster/muster/manager/internal/volume/restriction"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// targetName returns the volume that gets the data of a source.
func targetName(r *controlpb.StartRestoreRequest, source string) string {
	return cmp.Or(r.GetTargets()[source], r.GetNewName(), source)
}

// isInPlace reports whether a request restores a whole capture to the volumes that it was taken of.
func isInPlace(r *controlpb.StartRestoreRequest) bool {
	return r.GetNewName() == "" && len(r.GetTargets()) == 0
}

func checkTargets(r *controlpb.StartRestoreRequest) error {
	targets := slices.Sorted(maps.Values(r.GetTargets()))
	switch {
	case len(targets) == 0 && (r.GetForeign() != nil || r.GetTargetStack() != ""):
		return errtext.Invalidf("foreign and target_stack require targets")
	case len(targets) == 0:
		return nil
	case r.GetNewName() != "" || r.GetIfLost():
		return errtext.Invalidf("targets cannot be combined with new_name or if_lost")
	case r.GetTargets()[r.GetName()] == "":
		return errtext.Invalidf("targets does not include volume %s", r.GetName())
	case len(slices.Compact(slices.Clone(targets))) < len(targets):
		return errtext.Invalidf("two volumes would be restored to the same name: copy them one by one")
	}
	for _, name := range slices.Concat(targets, slices.Sorted(maps.Keys(r.GetTargets()))) {
		if err := spec.ValidateVolume(&clusterpb.VolumeSpec{Name: name}); err != nil || name == "" {
			return cmp.Or(err, errtext.Invalidf("targets has an empty name"))
		}
	}
	if r.GetTargetStack() == "" {
		return nil
	}
	return stack.ValidateName(r.GetTargetStack())
}

// origin is the backup that one volume of a restore gets.
type origin struct {
	request *controlpb.StartRestoreRequest
	source  string
	backup  *nodepb.RepositoryBackup
	set     *clusterpb.BackupSet
	// withServices is the result of [listing.lastWithServices] for backup.
	withServices *nodepb.RepositoryBackup
}

func (c catalog) originOf(st *state.State, r *controlpb.StartRestoreRequest, source string, b *nodepb.RepositoryBackup) origin {
	return origin{request: r, source: source, backup: b, set: c[source].backupSet(st, source), withServices: c[source].lastWithServices(b)}
}

// isCopy reports whether the data goes to another volume than the one that it was taken of.
func (o origin) isCopy() bool {
	return o.request.GetForeign() != nil || targetName(o.request, o.source) != o.source
}

// labels prefers those of the series, because a node's copy has only the labels that it was created with.
func (o origin) labels() map[string]string {
	for _, series := range o.set.GetSeries() {
		if series.GetId() == o.backup.GetSeries() {
			return series.GetLabels()
		}
	}
	return o.backup.GetVolumeSpec().GetLabels()
}

// isAdminOnly reports whether only admins may read the source's backups.
func (o origin) isAdminOnly(st *state.State) bool {
	isRestricted := func(series *clusterpb.BackupSeries) bool {
		return series.GetStandalone() || restrict.IsAdminOnly(series.GetLabels())
	}
	if o.request.GetForeign() != nil {
		return slices.ContainsFunc(o.set.GetSeries(), isRestricted)
	}
	return restriction.NeedsAdmin(st, o.source) || needsAdmin(st, &controlpb.StartRestoreRequest{Name: o.source})
}

// needsAdmin reports whether the request to use a volume is denied to a deployer without a scope.
func needsAdmin(st *state.State, request proto.Message) bool {
	deployer := &clusterpb.User{Grants: []*clusterpb.Grant{{Role: access.Deployer}}}
	return errdefs.IsPermissionDenied(authz.NewScope(st, deployer).Request(access.UseVolume, request))
}

// checkExisting rejects a target of a third stack, and a copy that would let other users read an admin's data.
func (o origin) checkExisting(st *state.State, target *clusterpb.Volume) error {
	name, owner := targetName(o.request, o.source), stack.Of(target.GetSpec())
	if wanted := o.request.GetTargetStack(); wanted != "" && owner != "" && owner != wanted {
		return errtext.Preconditionf("volume %s belongs to stack %s, not to %s: choose another name", name, owner, wanted)
	}
	if !o.isCopy() || !o.isAdminOnly(st) || restriction.NeedsAdmin(st, name) || needsAdmin(st, &controlpb.RestoreVolumeRequest{Name: name}) {
		return nil
	}
	return errtext.Preconditionf(`only admins may read volume %s, but other users may read %s: choose a new name, or first run "muster volume update --label-add %s=true %[2]s"`,
		o.source, name, restrict.AdminLabel)
}

// newVolume returns the spec and the policy of a volume that a restore creates. It has the source's size limit, and
// belongs to no claim. A copy has no backup or standby settings, and belongs only to the request's stack.
func (o origin) newVolume(st *state.State) (*clusterpb.VolumeSpec, *clusterpb.VolumePolicy) {
	s := &clusterpb.VolumeSpec{Name: targetName(o.request, o.source), Labels: maps.Clone(o.labels())}
	maps.DeleteFunc(s.GetLabels(), func(key, _ string) bool { return strings.HasPrefix(key, "muster.kube.") })
	if size := o.backup.GetVolumeSpec().GetOptions()[volume.SizeOption]; size != "" {
		s.Options = map[string]string{volume.SizeOption: size}
	}
	if o.isCopy() {
		s = policy.CopySpec(s, s.GetName())
		o.setOwner(st, s)
	}
	if stack.Of(s) == "" || !feature.StackRestores.In(st.Cluster()) {
		return s, nil
	}
	return s, o.policy(st) // the stack's next deploy cannot change it
}

// policy returns the source's policy. A backup has none if the stack had no services, as before a rename, or if an
// earlier release took it. The existing volume then has the policy, or else an earlier backup.
func (o origin) policy(st *state.State) *clusterpb.VolumePolicy {
	current := proto.CloneOf(volumeapi.Named(st, o.source).GetPolicy())
	if _, recorded := o.backup.GetApplication()[repokey.VolumeEntry+o.source]; recorded || current == nil || o.request.GetForeign() != nil {
		return definition.PolicyOf(o.withServices, o.source)
	}
	current.Availability = clusterpb.VolumePolicy_AVAILABILITY_UNSPECIFIED
	return current
}

// setOwner labels a copy. An admin's data belongs to no stack, because a deploy replaces the labels of its own volumes.
// Without a stack, a copy is in the scope of the existing stack that has the longest prefix of its name.
func (o origin) setOwner(st *state.State, s *clusterpb.VolumeSpec) {
	switch {
	case o.isAdminOnly(st):
		s.Labels[restrict.AdminLabel] = "true"
	case o.request.GetTargetStack() != "":
		delete(s.GetLabels(), restrict.ScopeLabel)
		s.Labels[stack.Label] = o.request.GetTargetStack()
	default:
		for _, name := range state.StackNames(st) {
			if strings.HasPrefix(s.GetName(), name+"_") && len(name) > len(s.GetLabels()[restrict.ScopeLabel]) {
				s.Labels[restrict.ScopeLabel] = name
			}
		}
	}
}

// targetNotes describes the volumes that a request with targets leaves out, or restricts to admins.
func (c catalog) targetNotes(st *state.State, r *controlpb.StartRestoreRequest) (notes []string) {
	set, _ := c.newest(r.GetName())
	for _, source := range slices.Sorted(maps.Keys(set)) {
		o := c.originOf(st, r, source, set[source])
		if o.isCopy() && o.isAdminOnly(st) {
			notes = append(notes, "only admins may read volume "+source+", so the same applies to "+targetName(r, source))
		}
	}
	isOmitted := func(member string) bool { return set[member] == nil }
	if len(r.GetTargets()) > 0 && slices.ContainsFunc(set[r.GetName()].GetGroup(), isOmitted) {
		notes = append(notes, "another volume was captured together with "+r.GetName()+", and is not restored with it")
	}
	return notes
}
