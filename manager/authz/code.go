package authz

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// checkCode checks that the user may choose the code that runs in the tasks of service o. Such a user
// gains the tasks' privileges, secrets, configs and volumes. The "was" argument is the current spec, or nil. Networks
// that are already in the current spec are not checked again, so that an admin can share a network with the service.
// files are the revisions that next has been resolved to, if any.
func (s *Scope) checkCode(o access.Object, was, next *clusterpb.TaskSpec, files ...*clusterpb.ResolvedFile) error {
	if err := s.adminOnly(o, cmp.Or(s.unheldPrivilege(o, was), s.unheldPrivilege(o, next))); err != nil {
		return err
	}
	return cmp.Or(
		checkEach(next.GetNetworks(), func(a *clusterpb.AttachmentSpec) error {
			if a.GetNetwork() == network.None || contains(was.GetNetworks(), a) || joinsPodNetwork(s.st, o, a) {
				return nil
			}
			return s.network(access.UseNetwork, a.GetNetwork())
		}),
		checkEach(next.GetContainers(), func(c *clusterpb.ContainerSpec) error {
			return checkEach(c.GetFiles(), func(f *clusterpb.FileReference) error { return s.mountedFile(f, files) })
		}),
		checkEach(claims.Volumes(o.Name, next), func(v *clusterpb.VolumeSpec) error { return s.checkMount(v, contains(claims.Volumes(o.Name, was), v)) }),
		s.checkWiderMounts(o, was, next),
		s.checkAntiAffinities(o, was, next),
	)
}

// checkAntiAffinities checks that the user may update each service that a new required anti-affinity names, because the
// rule also keeps that service off nodes. A service that does not exist yet is judged by its name.
func (s *Scope) checkAntiAffinities(o access.Object, was, next *clusterpb.TaskSpec) error {
	kept := constraint.RequiredAffinities(was.GetPlacement().GetAffinities())
	return checkEach(constraint.RequiredAffinities(next.GetPlacement().GetAffinities()), func(a constraint.Affinity) error {
		if !a.Not || slices.Contains(kept, a) {
			return nil
		}
		other := access.Object{Kind: o.Kind, Name: a.Service()}
		if svc, ok := s.st.ServiceByName(other.Name); ok {
			other = serviceObject(svc)
		} else if strings.HasPrefix(other.Name, o.Labels[stack.Label]+"_") {
			other.Labels = o.Labels
		}
		return s.check(access.UpdateService, other)
	})
}

// checkFallback rejects a rollout whose automatic rollback would restore privileges to the service. The
// user could make the rollout fail on purpose, and the automatic rollback is not subject to
// authorization.
func (s *Scope) checkFallback(svc *clusterpb.Service) error {
	if required := s.unheldPrivilege(serviceObject(svc), claims.Fallback(svc)); required != "" {
		return s.adminOnly(serviceObject(svc), required+" in the spec that a failed update rolls back to")
	}
	return nil
}

// checkMount checks that the user may mount v, one of the volumes that claims.Volumes returns. kept is set
// if the current spec already has the same mount.
func (s *Scope) checkMount(v *clusterpb.VolumeSpec, kept bool) error {
	existing := volumeapi.Named(s.st, v.GetName())
	if !kept && !maps.Equal(v.GetOptions(), existing.GetSpec().GetOptions()) {
		if err := s.adminOnly(volumeObject(v), access.VolumeSetting(v)); err != nil {
			return err
		}
	}
	if v.GetName() == "" {
		return nil // an anonymous volume
	}
	err := checkEach(existingVolumes(s.st, v.GetName()), func(name string) error {
		return cmp.Or(s.check(access.UseVolume, volumeObject(volumeapi.Named(s.st, name).GetSpec())), s.checkStandalone(name))
	})
	switch {
	case err != nil || kept:
		return err
	case existing == nil:
		return s.newVolume(v)
	}
	return s.checkSharing(v.GetName())
}

// checkStandalone rejects a volume that a node has created for its standalone containers, because only admins may
// access those containers. There are two exceptions: a volume that the cluster defined or used before the node created
// it, and a volume that an admin's task has mounted.
func (s *Scope) checkStandalone(name string) error {
	record, _ := s.st.Volume(name)
	holders := state.VolumeHolders(s.st, name)
	for _, n := range holders {
		nodeVolume, since := volume.On(n, name), record.GetCreatedAt()
		if used := volume.On(holders[0], name); since == nil && !used.GetStandalone() {
			since = used.GetCreatedAt()
		}
		definedFirst := since != nil && since.AsTime().Before(nodeVolume.GetCreatedAt().AsTime())
		if nodeVolume.GetStandalone() && !definedFirst {
			return access.CheckAdmin(s.user, fmt.Sprintf("the standalone volume %s on node %s", text.Quote(name), lifecycle.NodeName(n)))
		}
	}
	return nil
}

// newVolume checks that the user may create a volume. It rejects a volume that another user's
// service is about to mount.
func (s *Scope) newVolume(v *clusterpb.VolumeSpec) error {
	o := volumeObject(v)
	o.Unclaimed = true
	return cmp.Or(s.check(access.UseVolume, o), s.checkSharing(v.GetName()), checkEach(mounters(s.st, v.GetName()), func(m mounter) error {
		if err := s.check(access.UpdateService, serviceObject(m.service)); err != nil {
			return fmt.Errorf("another service mounts volume %s: %w", text.Quote(v.GetName()), err)
		}
		return nil
	}))
}

// checkSharing rejects a volume if a privileged service mounts it, because that service trusts the content of the
// volume. It also rejects a volume that such a service has written to.
func (s *Scope) checkSharing(pattern string) error {
	err := checkEach(mounters(s.st, pattern), func(m mounter) error {
		name := m.service.GetSpec().GetName()
		if s.unheldPrivilege(serviceObject(m.service), m.task) == "" {
			return nil
		}
		return s.checkPrivileged(stack.Of(m.service.GetSpec()), fmt.Sprintf("sharing volume %s with the privileged service %s", text.Quote(pattern), name))
	})
	return cmp.Or(err, s.checkMatchingWriters(pattern))
}

func existingVolumes(st *state.State, pattern string) []string {
	return volumeapi.Names(st, func(v *clusterpb.VolumeSpec) bool { return claims.Overlap(pattern, v.GetName()) })
}

// mounter pairs a service with one of its specs.
type mounter struct {
	service *clusterpb.Service
	task    *clusterpb.TaskSpec
}

// mounters returns the specs that may mount a volume whose name matches the pattern.
func mounters(st *state.State, pattern string) (found []mounter) {
	for svc := range st.Services() {
		for _, t := range claims.Specs(st, svc) {
			if slices.ContainsFunc(claims.Volumes(svc.GetSpec().GetName(), t), func(v *clusterpb.VolumeSpec) bool { return claims.Overlap(pattern, v.GetName()) }) {
				found = append(found, mounter{svc, t})
			}
		}
	}
	return found
}

func contains[M proto.Message](all []M, m M) bool {
	return slices.ContainsFunc(all, func(other M) bool { return equal(other, m) })
}

func equal[M proto.Message](a, b M) bool { return proto.Equal(a, b) }
