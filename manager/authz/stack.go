package authz

import (
	"cmp"
	"maps"
	"slices"

	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/raftstore/state"
)

// stack checks a changed stack, including the declarations of its new revision. The declarations differ
// from the resulting objects when manual changes are kept or an existing volume is used unchanged. The declarations
// still need a check, because they would take effect if an admin rolled the stack back.
func (d diff) stack(name string) error {
	if err := d.before.check(access.DeployStack, access.Stack(name)); err != nil {
		return err
	}
	old, _ := state.Stack(d.before.st, name)
	next, _ := state.Stack(d.after.st, name)
	was, is := lastRevision(old).GetObjects(), lastRevision(next).GetObjects()
	return cmp.Or(
		checkEach(is.GetServices(), func(s *clusterpb.DeclaredService) error { return d.declaredService(was, s) }),
		checkEach(is.GetVolumes(), func(v *clusterpb.DeclaredVolume) error { return d.declaredVolume(was, v) }),
	)
}

func lastRevision(s *clusterpb.Stack) *clusterpb.StackRevision {
	if revisions := s.GetRevisions(); len(revisions) > 0 {
		return revisions[len(revisions)-1]
	}
	return nil
}

// declaredService checks a service declaration as if it were an update of the previous declaration. It
// skips the check if the service now matches the declaration exactly, or if the declaration is
// unchanged.
func (d diff) declaredService(before *clusterpb.ObjectSet, declared *clusterpb.DeclaredService) error {
	name := declared.GetSpec().GetName()
	old, _ := d.before.st.ServiceByName(name)
	if i := slices.IndexFunc(before.GetServices(), func(s *clusterpb.DeclaredService) bool { return s.GetSpec().GetName() == name }); i >= 0 {
		old = asService(before.GetServices()[i])
	}
	live, _ := d.after.st.ServiceByName(name)
	next := asService(declared)
	if declaresTheSame(live, next) || declaresTheSame(old, next) {
		return nil
	}
	o := serviceObject(next)
	return cmp.Or(d.after.adminOnly(o, access.ServiceSetting(old, next)), d.after.checkCode(o, old.GetSpec().GetTask(), next.GetSpec().GetTask()),
		d.after.checkRoutes(live.GetId(), old.GetSpec().GetRoutes(), next.GetSpec().GetRoutes()))
}

func asService(s *clusterpb.DeclaredService) *clusterpb.Service {
	return &clusterpb.Service{Spec: s.GetSpec(), Autoscale: &clusterpb.Autoscale{Policy: s.GetAutoscale()}}
}

func declaresTheSame(old, next *clusterpb.Service) bool {
	return access.ServiceSetting(old, next) == "" && onlyScales(credential.Redact(old.GetSpec()), credential.Redact(next.GetSpec()))
}

// declaredVolume rejects admin-only options in a volume declaration, unless the existing volume or the
// previous declaration already had the same options.
func (d diff) declaredVolume(before *clusterpb.ObjectSet, v *clusterpb.DeclaredVolume) error {
	live := volumeapi.Named(d.before.st, v.GetSpec().GetName())
	same := maps.Equal(live.GetSpec().GetOptions(), v.GetSpec().GetOptions()) && maps.Equal(live.GetPolicy().GetSecrets(), v.GetPolicy().GetSecrets())
	if same || contains(before.GetVolumes(), v) {
		return nil
	}
	return d.after.adminOnly(volumeObject(v.GetSpec()), access.VolumeSetting(v.GetSpec()))
}
