package authz

import (
	"cmp"
	"slices"

	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/manager/internal/privilege"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// startsTasks reports whether a change can start tasks. Scaling down and pausing cannot.
func startsTasks(old, next *clusterpb.Service) bool {
	was, is := old.GetUpdate(), next.GetUpdate()
	scaled := !equal(old.GetSpec(), next.GetSpec()) && spec.Replicas(next.GetSpec()) >= spec.Replicas(old.GetSpec())
	resumed := old.GetPausedToZero() && !next.GetPausedToZero() || rollout.IsUnderWay(is.GetState()) && rollout.IsPaused(was.GetState())
	policy := next.GetAutoscale().GetPolicy()
	return scaled || resumed || is.GetPromoted() && !was.GetPromoted() ||
		next.GetSpecVersion() != old.GetSpecVersion() ||
		next.GetJob().GetLastNumber() > old.GetJob().GetLastNumber() ||
		next.GetRebalance().GetVersion() != old.GetRebalance().GetVersion() ||
		policy != nil && !equal(policy, old.GetAutoscale().GetPolicy())
}

// checkStart checks a change that starts tasks without changing their code. After the spec was authorized,
// its volumes may have left the user's scope, and a secret may have become a cluster credential.
func (s *Scope) checkStart(svc *clusterpb.Service) error {
	o, task := serviceObject(svc), svc.GetSpec().GetTask()
	return cmp.Or(
		s.adminOnly(o, privilege.MountedCredential(s.st, task)),
		checkEach(claims.Volumes(o.Name, task), func(v *clusterpb.VolumeSpec) error { return s.checkMount(v, true) }),
	)
}

// fallbackReferences checks the objects that the service would refer to after an automatic rollback. The names in the
// restored spec may now resolve to different objects than when that spec was current.
func (s *Scope) fallbackReferences(old, next *clusterpb.Service) error {
	name := next.GetSpec().GetName()
	kept := slices.Concat(claims.References(name, old.GetSpec().GetTask()), claims.References(name, claims.Fallback(old)))
	return ifExists(checkEach(claims.References(name, claims.Fallback(next)), func(o access.Object) error {
		switch {
		case claims.Contains(kept, o):
			return nil
		case o.Kind == event.Volume:
			return cmp.Or(s.checkMount(&clusterpb.VolumeSpec{Name: o.Name}, true), s.checkSharing(o.Name))
		case o.Kind == event.Network:
			return s.network(access.UseNetwork, o.Name)
		case o.Kind == event.Secret:
			return s.mountedFile(&clusterpb.FileReference{Kind: file.Secret, Name: o.Name}, rollout.Retreat(next).GetFiles())
		}
		return s.mountedFile(&clusterpb.FileReference{Kind: file.Config, Name: o.Name}, rollout.Retreat(next).GetFiles())
	}))
}
