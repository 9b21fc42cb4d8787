package authz

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/restrict"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/privilege"
	"github.com/muster/muster/manager/internal/release"
	"github.com/muster/muster/manager/internal/volume/application"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/job"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// Change authorizes a change by applying it to a copy of the state and comparing each affected object before and after
// the change. Updates, rollbacks and stacks are thus subject to the same rules, including their side effects. If the
// state machine rejects the change, Change returns that error. p is the permission of the calling method.
func (s *Scope) Change(p access.Permission, change *raftpb.Change) error {
	cmd := &raftpb.Command{ProposedAt: timestamppb.New(s.st.Time), Changes: []*raftpb.Change{proto.CloneOf(change)}}
	after, outcome := s.st.Apply(s.st.Index+1, cmd)
	if outcome.Err != nil {
		// Check the permissions for the routes first. A conflict error names the service or balancer that owns the
		// route, and the user may not be allowed to see that name.
		put := change.GetPutService()
		old, _ := s.st.Service(put.GetId())
		return cmp.Or(s.checkRoutes(put.GetId(), old.GetSpec().GetRoutes(), put.GetSpec().GetRoutes()), outcome.Err)
	}
	d := diff{before: s, after: &Scope{st: after, user: s.user, request: s.request}}
	// Authorize a volume removal against the state before the change. If the volume exists only on nodes, the state
	// after the removal no longer has the volume's labels.
	if name := change.GetRemoveVolume().GetName(); name != "" {
		return cmp.Or(s.volume(p, name), s.checkDiscards(change))
	}
	if err := cmp.Or(s.checkSuccessors(change.GetChangeStack()), s.checkStandbys(change), s.checkRestores(change.GetPutVolumeRestores())); err != nil {
		return err
	}
	if err := checkEach(outcome.Touched, d.backupTests); err != nil {
		return err
	}
	if err := d.automaticFailovers(); err != nil {
		return err
	}
	// Stopping or deleting a task starts a new task in the same slot, so authorize that start too.
	if t, ok := s.st.Task(cmp.Or(change.GetSetDesired().GetId(), change.GetDeleteTask().GetId(), change.GetObserveTask().GetId())); ok {
		svc, _ := s.st.Service(t.GetServiceId())
		return cmp.Or(d.task(t.GetId()), s.checkStart(svc), s.checkTaskInterference("stopping a task", t.GetId()))
	}
	return cmp.Or(checkEach(outcome.Touched, func(ref state.Ref) error { return d.object(p, ref) }), s.checkDiscards(change), checkLapses(d, outcome.Touched))
}

// diff holds the user's scope before and after a change. A changed object must be in scope both before and after.
type diff struct{ before, after *Scope }

// object authorizes the change of one object.
func (d diff) object(p access.Permission, ref state.Ref) error {
	switch ref.Kind {
	case state.KindService:
		return d.service(ref.ID)
	case state.KindTask:
		return d.task(ref.ID)
	case state.KindFile:
		return d.file(ref.ID)
	case state.KindFileContent:
		return nil // the content is authorized together with its secret or config
	case state.KindNetwork:
		return d.network(ref.ID)
	case state.KindVolume:
		return d.volume(ref.ID)
	case state.KindVolumeRestriction:
		return access.CheckAdmin(d.before.user, "the release of volume "+text.Quote(ref.ID))
	case state.KindStack:
		return d.stack(ref.ID)
	case state.KindDocument:
		return d.document(ref.ID)
	case state.KindBalancer:
		return d.balancer(ref.ID)
	case state.KindHost:
		return d.host(ref.ID)
	case state.KindNode:
		return d.node(ref.ID)
	case state.KindSilence:
		return d.silence(ref.ID)
	default:
		if p == access.RevokeSelf && ref.Kind == state.KindUser && ref.ID == d.before.user.GetName() {
			return nil
		}
		return access.CheckAdmin(d.before.user, "a change of the "+string(ref.Kind))
	}
}

// checkVersions returns the versions of an object before and after the change, and checks the permission for
// each. A version that does not exist is nil.
func checkVersions[T any](d diff, p access.Permission, get func(*state.State, string) (*T, bool), key string, object func(*T) access.Object) (old, next *T, err error) {
	old, _ = get(d.before.st, key)
	next, _ = get(d.after.st, key)
	if old == nil && next != nil {
		return nil, next, access.CheckNew(d.before.user, p, object(next))
	}
	for _, version := range []*T{old, next} {
		if version != nil {
			err = cmp.Or(err, d.before.check(p, object(version)))
		}
	}
	return old, next, err
}

func (d diff) service(serviceID string) error {
	if d.onlyKeepsWaiting(serviceID) {
		return nil
	}
	old, next, err := checkVersions(d, access.UpdateService, (*state.State).Service, serviceID, serviceObject)
	switch {
	case err != nil || old == nil && next == nil:
		return err
	case next == nil:
		return d.checkRemovalByRollback(old)
	}
	if name := next.GetSpec().GetName(); name != old.GetSpec().GetName() {
		if err := d.after.claimAuthServer(name); err != nil {
			return err
		}
	}
	o := serviceObject(next)
	switch err := d.after.adminOnly(o, access.ServiceSetting(old, next)); {
	case err != nil:
		return err
	case !runsSameCode(old, next) && !restartsWorkload(d, old, next):
		return cmp.Or(d.after.checkCode(o, old.GetSpec().GetTask(), next.GetSpec().GetTask(), next.GetFiles()...), d.after.checkFallback(next),
			d.after.fallbackReferences(old, next), d.after.checkRelease(next))
	case startsTasks(old, next):
		return cmp.Or(d.after.checkStart(next), d.after.fallbackReferences(old, next), d.after.checkNewRun(old, next), d.checkVersionChoice(old, next))
	}
	return d.checkVersionChoice(old, next)
}

// onlyKeepsWaiting reports whether a change only gives a service its first prerequisites. The rollback of a job does that to the
// services that were already waiting for it, and needs no right to them.
func (d diff) onlyKeepsWaiting(serviceID string) bool {
	old, _ := d.before.st.Service(serviceID)
	next, _ := d.after.st.Service(serviceID)
	if old == nil || old.GetPrerequisites() != nil || next.GetPrerequisites() == nil {
		return false
	}
	next = proto.CloneOf(next)
	next.Prerequisites = nil
	return equal(old, next)
}

// checkRelease authorizes what the leader will later do to other services on behalf of this one: move those with the same
// tag, and take snapshots of its stack's volumes.
func (s *Scope) checkRelease(svc *clusterpb.Service) error {
	if len(svc.GetSpec().GetJob().GetSnapshotBefore()) > 0 {
		return s.check(access.DeployStack, access.Stack(stack.Of(svc.GetSpec())))
	}
	if !imageupdate.Applies(svc.GetSpec()) {
		return nil
	}
	return checkEach(imageupdate.Of(svc), func(i imageupdate.Image) error {
		isForeign := func(peer imageupdate.Image) bool {
			return s.check(access.UpdateService, serviceObject(peer.Service)) != nil
		}
		if slices.ContainsFunc(release.Peers(s.st, i), isForeign) {
			return s.check(access.DeployStack, access.Stack(stack.Of(svc.GetSpec())))
		}
		return nil
	})
}

// runsSameCode reports whether a change only scales, restarts or pauses a service. A change to any other
// spec field can affect the code that the service runs. For example, labels are used in templates, and
// ports let clients connect.
func runsSameCode(old, next *clusterpb.Service) bool {
	newArgs := slices.ContainsFunc(job.All(next.GetJob()), func(run *clusterpb.JobRun) bool {
		return len(run.GetArgs()) > 0 && run.GetNumber() > old.GetJob().GetLastNumber()
	})
	return onlyScales(old.GetSpec(), next.GetSpec()) && !newArgs &&
		slices.EqualFunc(old.GetImages(), next.GetImages(), equal) && slices.EqualFunc(old.GetFiles(), next.GetFiles(), equal)
}

func onlyScales(old, next *clusterpb.ServiceSpec) bool {
	scaled := proto.CloneOf(next)
	scaled.Mode = old.GetMode()
	return equal(scaled, old)
}

func (d diff) task(taskID string) error {
	object := func(t *clusterpb.Task) access.Object { return taskObject(d.before.st, t) }
	old, next, err := checkVersions(d, access.UpdateService, (*state.State).Task, taskID, object)
	// New content can reach a running task, which may have privileges that its service no longer has.
	if old != nil && next != nil && getsNewContent(old, next) {
		err = cmp.Or(err, d.before.adminOnly(object(old), d.before.unheldPrivilege(object(old), old.GetSpec())))
	}
	return cmp.Or(err, checkEach(next.GetAttachments(), func(a *clusterpb.Attachment) error {
		if contains(old.GetAttachments(), a) {
			return nil
		}
		return cmp.Or(d.after.network(access.UseNetwork, a.GetNetworkId()), d.before.container(access.ExecService, taskID))
	}))
}

// getsNewContent reports whether a change reaches a task's files, which may show its pod's labels and annotations.
func getsNewContent(old, next *clusterpb.Task) bool {
	showsPod := func(f *clusterpb.ResolvedFile) bool { return len(f.GetLive().GetFields()) > 0 }
	return !slices.EqualFunc(old.GetFiles(), next.GetFiles(), equal) ||
		!equal(old.GetMetadata(), next.GetMetadata()) && slices.ContainsFunc(next.GetFiles(), showsPod)
}

func (d diff) file(fileID string) error {
	old, next, err := checkVersions(d, access.UpdateFile, (*state.State).File, fileID, fileObject)
	newContent := file.Present(old).GetNumber() != file.Present(next).GetNumber()
	switch {
	case old != nil && !newContent && equal(old.GetSpec(), next.GetSpec()):
		return nil // an unused revision was dropped
	case err != nil || next == nil:
		return err
	case next.GetSpec().GetDriver() != "":
		// Only admins may write a secret that has a driver, because the secret's name and labels determine which value
		// the driver returns.
		return d.after.adminOnly(fileObject(next), "a driver")
	case newContent && application.IsCopy(d.after.st, next.GetSpec()):
		// A restore compares such a secret with the backup of the original, and would confirm a guess.
		return d.after.adminOnly(fileObject(next), "a name that is reserved for the restored copy of another secret")
	}
	if old == nil {
		if err := d.before.checkFileName(next.GetSpec()); err != nil {
			return err
		}
	}
	// A new secret can be a credential too, because "swarm init" names the secrets of the ACME settings before they
	// exist. The services that receive the new content are checked separately.
	return d.after.adminOnly(fileObject(next), privilege.ClusterCredential(d.before.st, cmp.Or(old, next)))
}

func (d diff) network(networkID string) error {
	old, next, err := checkVersions(d, access.CreateNetwork, (*state.State).Network, networkID, networkObject)
	if equal(old.GetSpec(), next.GetSpec()) && old.GetRemoved() == next.GetRemoved() {
		return nil // only an address was allocated to a service
	}
	n := cmp.Or(next, old)
	switch {
	case isPodNetwork(n) && old == nil:
		return nil // the Kubernetes API creates this network on its first write
	case isPodNetwork(n):
		return access.CheckAdmin(d.after.user, "the network of all Kubernetes pods")
	case isCommon(n):
		return access.CheckAdmin(d.after.user, "the ingress network")
	}
	return cmp.Or(err, d.after.adminOnly(networkObject(n), access.NetworkSetting(next.GetSpec())))
}

func (d diff) volume(name string) error {
	get := func(st *state.State, name string) (*clusterpb.Volume, bool) {
		v := volumeapi.Named(st, name)
		return v, v != nil
	}
	object := func(v *clusterpb.Volume) access.Object { return volumeObject(v.GetSpec()) }
	old, next, err := checkVersions(d, access.UpdateVolume, get, name, object)
	switch had, has := restrict.IsAdminOnly(old.GetSpec().GetLabels()), restrict.IsAdminOnly(next.GetSpec().GetLabels()); {
	case err != nil || next == nil:
		return err
	case had && !has:
		return access.CheckAdmin(d.before.user, "the removal of the label "+restrict.AdminLabel)
	case has && !had: // the leader trusts the settings of a service that mounts such a volume
		return access.CheckAdmin(d.before.user, "the label "+restrict.AdminLabel)
	case old != nil:
		return d.before.checkVolumeUpdate(old, next)
	}
	if len(next.GetSecretIds()) > 0 {
		return d.after.adminOnly(object(next), "secrets")
	}
	return cmp.Or(d.after.adminOnly(object(next), access.VolumeSetting(next.GetSpec())), d.before.newVolume(next.GetSpec()))
}

func (d diff) node(nodeID string) error {
	object := func(n *clusterpb.Node) access.Object { return access.Object{Kind: event.Node, Name: n.GetId()} }
	old, next, err := checkVersions(d, access.UpdateNode, (*state.State).Node, nodeID, object)
	return cmp.Or(err, access.CheckAdmin(d.after.user, access.NodeSetting(old, next)))
}
