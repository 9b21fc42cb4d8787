package authz

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/restrict"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/manager/internal/volume/restriction"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// checkWriters rejects a volume that a restricted service has written to. The action starts the error, as in
// "access to".
func (s *Scope) checkWriters(action, name string) error {
	if restriction.IsReserved(s.st, name) {
		return access.CheckAdmin(s.user, fmt.Sprintf("%s volume %s, whose name is reserved for an anonymous volume that no node has reported,", action, text.Quote(name)))
	}
	return checkEach(restriction.Writers(s.st, name), func(w *clusterpb.RestrictedWriter) error {
		if s.isTrusted(w.GetStack()) || !restriction.Binds(s.st, w, s.user) {
			return nil
		}
		writer := "an admin-only service"
		if mayRead(s.user, writerObject(w)) {
			writer = "the admin-only service " + w.GetService()
		}
		if err := s.checkPrivileged(w.GetStack(), fmt.Sprintf("%s volume %s, which belongs to %s,", action, text.Quote(name), writer)); err != nil {
			return fmt.Errorf(`%w; an admin can release the volume with "muster volume update --label-rm %s %s"`, err, restrict.AdminLabel, name)
		}
		return nil
	})
}

func writerObject(w *clusterpb.RestrictedWriter) access.Object {
	return access.Object{Kind: event.Service, Name: w.GetService(), Labels: map[string]string{stack.Label: w.GetStack()}}
}

// checkMatchingWriters is [Scope.checkWriters] for each volume that a name or a pattern can resolve to. A pattern may also
// resolve to the name that a running task's anonymous volume gets later.
func (s *Scope) checkMatchingWriters(pattern string) error {
	const action = "access to"
	if !strings.HasSuffix(pattern, "*") {
		return s.checkWriters(action, pattern)
	}
	names := existingVolumes(s.st, pattern)
	for r := range state.VolumeRestrictions(s.st) {
		if claims.Overlap(pattern, r.GetName()) && !slices.Contains(names, r.GetName()) {
			names = append(names, r.GetName())
		}
	}
	return cmp.Or(checkEach(names, func(name string) error { return s.checkWriters(action, name) }), s.checkFutureVolumes(pattern))
}

// checkFutureVolumes rejects a pattern that can match an anonymous volume of a restricted service, or of a restricted task
// that has outlasted its service.
func (s *Scope) checkFutureVolumes(pattern string) error {
	check := func(o access.Object, task *clusterpb.TaskSpec, images []*clusterpb.ResolvedImage) error {
		mayHaveAnonymous := len(images) == 0 || anonymous.In(task, images)
		if !claims.Overlap(pattern, o.Name+".*") || !mayHaveAnonymous || s.unheldPrivilege(o, task) == "" {
			return nil
		}
		return s.checkPrivileged(o.Labels[stack.Label], fmt.Sprintf("volume %s, which can match the anonymous volumes of an admin-only service,", text.Quote(pattern)))
	}
	checkService := func(svc *clusterpb.Service) error {
		return check(serviceObject(svc), svc.GetSpec().GetTask(), svc.GetImages())
	}
	checkTask := func(t *clusterpb.Task) error {
		if _, hasService := s.st.Service(t.GetServiceId()); hasService {
			return nil
		}
		return check(taskObject(s.st, t), t.GetSpec(), t.GetImages())
	}
	return cmp.Or(checkEach(slices.Collect(s.st.Services()), checkService), checkEach(slices.Collect(s.st.Tasks()), checkTask))
}

// checkWiderMounts rejects a spec that reaches more of a restricted volume than the current one, which may be nil. An admin
// who shares a directory or read access with a service does not share the rest.
func (s *Scope) checkWiderMounts(service access.Object, was, next *clusterpb.TaskSpec) error {
	return checkEach(pod.Mounts(next), func(m *clusterpb.Mount) error {
		name := m.GetVolume().GetVolume().GetName()
		covers := func(old *clusterpb.Mount) bool {
			coversPath := old.GetVolume().GetSubpath() == "" || old.GetVolume().GetSubpath() == m.GetVolume().GetSubpath()
			return old.GetVolume().GetVolume().GetName() == name && coversPath && (m.GetReadOnly() || !old.GetReadOnly())
		}
		followsLabels := strings.Contains(name, "{{") && strings.Contains(name, "Labels")
		if name == "" || !followsLabels && slices.ContainsFunc(pod.Mounts(was), covers) {
			return nil
		}
		pattern := claims.Pattern(service.Name, name)
		return cmp.Or(s.checkSharing(pattern), s.checkFamilies(service, pattern, name))
	})
}

// checkFamilies rejects a template that can yield a reserved name, unless a known volume has that name with another slot.
func (s *Scope) checkFamilies(service access.Object, pattern, template string) error {
	if !strings.HasSuffix(pattern, "*") {
		return nil
	}
	families, isComplete := anonymous.FamiliesOf(template, service.Name, service.Labels)
	if !isComplete {
		return access.CheckAdmin(s.user, fmt.Sprintf("volume %s, whose template can compute the name of an anonymous volume or has too many alternatives,",
			text.Quote(template)))
	}
	return checkEach(families, func(f anonymous.Family) error {
		isKnown := func(name string) bool { return f.Has(name) && !restriction.IsReserved(s.st, name) }
		if slices.ContainsFunc(existingVolumes(s.st, pattern), isKnown) {
			return nil
		}
		return access.CheckAdmin(s.user, fmt.Sprintf("the hash %s in volume %s, which no node has reported for an anonymous volume,",
			f.Hash, text.Quote(template)))
	})
}

// checkOwnership rejects an action that deletes or endangers a restricted volume's data.
func (s *Scope) checkOwnership(action, name string) error {
	if restriction.HasLabel(s.st, name) {
		return access.CheckAdmin(s.user, fmt.Sprintf("%s volume %s with the label %s", action, text.Quote(name), restrict.AdminLabel))
	}
	return s.checkWriters(action, name)
}

// checkDiscards authorizes the data that a change gives up. A stack's volume is removed later, without authorization.
func (s *Scope) checkDiscards(c *raftpb.Change) error {
	const removal = "the removal of"
	switch choice := c.GetChooseVolumeCopy(); {
	case c.GetRemoveVolume() != nil:
		return s.checkOwnership(removal, c.GetRemoveVolume().GetName())
	case c.GetRemoveVolumeCopy() != nil:
		return s.checkOwnership("the removal of a copy of", c.GetRemoveVolumeCopy().GetName())
	case choice != nil && choice.GetNodeId() == "":
		return s.checkOwnership("an empty copy of", choice.GetName())
	}
	old, _ := state.Stack(s.st, c.GetChangeStack().GetName())
	return checkEach(c.GetChangeStack().GetRetired(), func(ref *clusterpb.ObjectRef) error {
		if ref.GetKind() != stack.Volume || stack.Contains(old.GetRetired(), stack.Volume, ref.GetName()) {
			return nil
		}
		return s.checkOwnership(removal, ref.GetName())
	})
}

// checkVolumeUpdate protects the settings that determine a restricted volume's backups. The first record of an anonymous
// volume is protected too, because the node then deletes the volume's origin.
func (s *Scope) checkVolumeUpdate(old, next *clusterpb.Volume) error {
	backupSettings := func(v *clusterpb.Volume) map[string]string {
		settings := policy.Settings(v.GetSpec().GetLabels())
		maps.DeleteFunc(settings, func(key, _ string) bool { return strings.HasPrefix(key, policy.StandbyLabel) })
		return settings
	}
	isAdopted := anonymous.IsName(old.GetId()) && old.GetVersion() == 0
	if next.GetRemoved() || !isAdopted && maps.Equal(backupSettings(old), backupSettings(next)) {
		return nil
	}
	return s.checkOwnership("a change of the settings of", old.GetId())
}

// MayCompareSecret reports whether the caller in ctx may learn whether a value equals a former value of a secret. That
// reveals as much as the value, so the caller must be able to mount the secret, and to deploy the specs that have used it.
func MayCompareSecret(ctx context.Context, st *state.State, name string, users []*clusterpb.ServiceSpec) bool {
	c, restricted := ctx.Value(callKey{}).(admittedCall)
	if !restricted {
		return true
	}
	s := c.on(st)
	isRestricted := func(spec *clusterpb.ServiceSpec) bool {
		return s.unheldPrivilege(access.ObjectOf(event.Service, spec), spec.GetTask()) != ""
	}
	f, exists := st.FileByName(clusterpb.FileKind_FILE_KIND_SECRET, name)
	return (!exists || s.file(access.UseFile, f.GetSpec().GetKind(), f.GetId()) == nil) && !slices.ContainsFunc(users, isRestricted)
}
