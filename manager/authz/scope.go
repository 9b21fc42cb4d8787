package authz

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/lookup"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/privilege"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// Scope evaluates one user's permissions on the objects of one state. It is pure. It returns
// PermissionDenied errors, or [lookup] errors for a name that does not resolve to exactly one
// object.
type Scope struct {
	st   *state.State
	user *clusterpb.User
	// intent is the permission that the client will need for its next action after a lookup call. It may be empty. It
	// affects only error messages.
	intent access.Permission
	// request holds the names that the user has sent. A denial may repeat these names. The field may be nil.
	request proto.Message
}

// NewScope returns the scope of a user in a state.
func NewScope(st *state.State, u *clusterpb.User) *Scope { return &Scope{st: st, user: u} }

// Named checks a permission for the object of the given kind and name. A missing object is checked
// as if it were created without labels. Permissions to change a service's code are denied if the
// service is privileged.
func (s *Scope) Named(p access.Permission, kind, name string) error {
	err := access.Check(s.user, p)
	if err != nil || name == "" || !p.PerObject() {
		return err
	}
	s = &Scope{st: s.st, user: s.user, intent: s.intent, request: wrapperspb.String(name)}
	switch kind {
	case event.Service:
		if err = s.service(p, name); p == access.UpdateService || p == access.ExecService {
			err = cmp.Or(err, s.serviceCode(name))
		}
	case event.Network:
		err = s.network(p, name)
	case event.Secret:
		err = s.file(p, file.Secret, name)
	case event.Config:
		err = s.file(p, file.Config, name)
	case event.Volume:
		err = s.volume(p, name)
	case event.Image:
		err = s.image(p, name)
	default:
		err = s.check(p, access.Stack(name))
	}
	if errdefs.IsNotFound(err) {
		return s.check(p, access.Object{Kind: kind, Name: name})
	}
	return err
}

func (s *Scope) check(p access.Permission, o access.Object) error {
	err := access.CheckObject(s.user, p, o)
	if err != nil && s.intent.PerObject() && s.intent.Role() > p.Role() {
		err = cmp.Or(access.CheckObject(s.user, s.intent, o), err)
	}
	return s.conceal(o, err)
}

// adminOnly rejects an object that uses an admin-only setting. The "setting" argument describes that setting, or is
// empty if the object uses none.
func (s *Scope) adminOnly(o access.Object, setting string) error {
	if setting == "" {
		return nil
	}
	return s.checkPrivileged(o.Labels[stack.Label], fmt.Sprintf("%s %s with %s", o.Kind, text.Quote(o.Name), setting))
}

func (s *Scope) service(p access.Permission, ref string) error {
	svc, err := lookup.Service(s.st, ref)
	return cmp.Or(err, s.check(p, serviceObject(svc)))
}

// serviceCode checks that the user may run code of their own in a service.
func (s *Scope) serviceCode(ref string) error {
	svc, err := lookup.Service(s.st, ref)
	if err != nil {
		return err
	}
	return s.checkCode(serviceObject(svc), svc.GetSpec().GetTask(), svc.GetSpec().GetTask(), svc.GetFiles()...)
}

func (s *Scope) task(p access.Permission, ref string) error {
	t, err := lookup.Task(s.st, ref)
	return cmp.Or(err, s.check(p, taskObject(s.st, t)))
}

// container checks a permission for a container. It requires a full ID, as nodes do.
func (s *Scope) container(p access.Permission, containerID string) error {
	if id.IsStandalone(containerID) {
		return access.Check(s.user, access.ManageContainer)
	}
	t, ok := s.st.Task(pod.TaskID(containerID))
	if !ok {
		return fmt.Errorf("no container %s: %w", text.Quote(containerID), errdefs.ErrNotFound)
	}
	o := taskObject(s.st, t)
	if err := s.check(p, o); err != nil || p != access.ExecService {
		return err
	}
	// Check the task and not its service, because the task may have an older spec or a manually
	// connected network.
	return cmp.Or(s.checkCode(o, t.GetSpec(), t.GetSpec(), t.GetFiles()...), checkEach(t.GetAttachments(), func(a *clusterpb.Attachment) error {
		n, _ := s.st.Network(a.GetNetworkId())
		if isCommon(n) {
			return nil // this network is shared by all users
		}
		return s.adminOnly(o, access.NetworkPrivilege(n.GetSpec()))
	}))
}

func (s *Scope) network(p access.Permission, ref string) error {
	n, err := lookup.Network(s.st, ref)
	switch o := networkObject(n); {
	case err != nil || p == access.ReadNetwork && isCommon(n):
		return err
	case p == access.UseNetwork:
		return cmp.Or(s.check(p, o), s.adminOnly(o, access.NetworkPrivilege(n.GetSpec())))
	default:
		return s.check(p, o)
	}
}

// isCommon reports whether a network is shared by all users: the ingress network, a predefined
// one, or the network of the Kubernetes pods.
func isCommon(n *clusterpb.Network) bool {
	return n.GetId() == network.Ingress || network.IsPredefined(n.GetId()) || isPodNetwork(n)
}

func (s *Scope) file(p access.Permission, kind clusterpb.FileKind, ref string) error {
	f, err := lookup.File(s.st, kind, ref)
	if err = cmp.Or(err, s.check(p, fileObject(f))); err != nil || p == access.ReadFile {
		return err
	}
	return s.adminOnly(fileObject(f), privilege.ClusterCredential(s.st, f))
}

// mountedFile checks that the user may use each secret or config that a reference means, given the revisions that it has
// been resolved to. A removed one has kept its labels, and its name may belong to another object.
func (s *Scope) mountedFile(ref *clusterpb.FileReference, resolved []*clusterpb.ResolvedFile) error {
	resolved = slices.DeleteFunc(slices.Clone(resolved), func(r *clusterpb.ResolvedFile) bool { return file.Name(r) != file.Name(ref) })
	if len(resolved) == 0 {
		return s.file(access.UseFile, ref.GetKind(), ref.GetName())
	}
	return checkEach(resolved, func(r *clusterpb.ResolvedFile) error {
		if f := state.FileRecord(s.st, r.GetFileId()); f.GetRemoved() {
			return s.check(access.UseFile, fileObject(f))
		}
		return s.file(access.UseFile, ref.GetKind(), ref.GetName())
	})
}

func (s *Scope) volume(p access.Permission, name string) error {
	v := volumeapi.Named(s.st, name)
	if v == nil {
		return fmt.Errorf("no volume %s: %w", text.Quote(name), errdefs.ErrNotFound)
	}
	if err := s.check(p, volumeObject(v.GetSpec())); err != nil || p != access.UseVolume {
		return err
	}
	return cmp.Or(s.adminOnly(volumeObject(v.GetSpec()), privilege.OfVolume(s.st, name)), s.checkStandalone(name), s.checkSharing(name))
}

// serviceObject gives a one-off job the name of its source. The job has the source's labels too, so the same scopes cover it.
func serviceObject(svc *clusterpb.Service) access.Object {
	o := access.ObjectOf(event.Service, svc.GetSpec())
	if source := oneoff.Source(svc.GetSpec()); source != "" && source == oneoff.Stem(o.Name) {
		o.Name = source
	}
	return o
}

func networkObject(n *clusterpb.Network) access.Object {
	return access.ObjectOf(event.Network, n.GetSpec())
}

func volumeObject(v *clusterpb.VolumeSpec) access.Object { return access.ObjectOf(event.Volume, v) }

func fileObject(f *clusterpb.File) access.Object {
	return access.ObjectOf(file.Word(f.GetSpec().GetKind()), f.GetSpec())
}

// taskObject returns the access object of a task's service. If the service is gone, it uses the service
// name and labels stored in the task.
func taskObject(st *state.State, t *clusterpb.Task) access.Object {
	if svc, ok := st.Service(t.GetServiceId()); ok {
		return serviceObject(svc)
	}
	labels := t.GetServiceLabels() // all that a task has before state format 7
	if removed := t.GetRemovedService(); removed != nil {
		labels = removed.GetLabels()
	}
	return access.Object{Kind: event.Service, Name: t.GetServiceName(), Labels: labels}
}

// serviceObjectByID returns the access object of a service. A removed service stays in its scope while it has tasks, and
// is in no scope afterwards.
func serviceObjectByID(st *state.State, serviceID string) access.Object {
	svc, exists := st.Service(serviceID)
	if !exists {
		for t := range st.TasksOf(serviceID) {
			if t.GetRemovedService() != nil {
				return taskObject(st, t)
			}
		}
	}
	return serviceObject(svc)
}

// checkEach calls check for all items and returns one error. PermissionDenied takes precedence, because
// callers may ignore other errors.
func checkEach[T any](items []T, check func(T) error) (first error) {
	for _, item := range items {
		err := check(item)
		if errdefs.IsPermissionDenied(err) {
			return err
		}
		first = cmp.Or(first, err)
	}
	return first
}

// ifExists drops a NotFound error.
func ifExists(err error) error {
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}
