package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// maxAttempts limits how often a write is computed again because another manager wrote to its namespace.
const maxAttempts = 30

// transaction is one attempt to change one object, based on the state at one raft index.
type transaction struct {
	server   *Server
	resource apiResource
	key      view.Key
	dryRun   bool
	warn     func(...string)
	// submitted is the value for [translate.Write.Submitted].
	submitted []byte
	// replacesTemplate is the value for [translate.Write.ReplacesTemplate].
	replacesTemplate bool
	// statusOnly is set for a write of the status subresource.
	statusOnly bool
	// byAdmin is set if an admin writes a claim or a StatefulSet.
	byAdmin bool
	// grace is the grace period that the deletion of a pod requests, or nil.
	grace *durationpb.Duration

	index uint64
	// entry and live are the object as users read it. live is a private copy, in the API version that documents store.
	// Both are nil if the object does not exist.
	entry *cache.Entry
	live  kinds.Object
	// stored is the shared content of the object's document. It is nil for an object that muster computes.
	stored kinds.Object
	// written is the raft index of the object's last write. An update with an earlier resourceVersion is a conflict.
	written uint64
	// node is set if the object is a Node.
	node *clusterpb.Node
	// task is set if the object is a workload's pod.
	task *clusterpb.Task
	// finalized is set if an update has deleted the object by removing its last finalizer.
	finalized bool
	// sent is set once an attempt has been sent to the leader.
	sent bool
}

// run calls attempt with the object's current state. It retries while the leader reports that the state was outdated,
// up to maxAttempts attempts in total.
func (t *transaction) run(ctx context.Context, attempt func() error) error {
	if !t.isVolatile() {
		unlock, err := t.server.lockStack(ctx, t.stack())
		if err != nil {
			return err
		}
		defer unlock()
	}
	delays := wait.Jittered(time.Millisecond, 100*time.Millisecond)
	for attempts := 1; ; attempts++ {
		if err := t.read(); err != nil {
			return err
		}
		err := attempt()
		if !errdefs.IsConflict(err) || attempts == maxAttempts || !wait.Sleep(ctx, delays.Next()) {
			return err
		}
		if latest, errIndex := t.server.catchUp(ctx); errIndex != nil || latest <= t.index {
			return errors.Join(errIndex, err)
		}
	}
}

func (t *transaction) stack() string { return stackOf(t.key.Resource, t.key.Namespace, t.key.Name) }

func (t *transaction) read() (err error) {
	t.server.cache.Read(func(state cache.Snapshot) {
		t.index, t.entry = state.Index, state.Entry(t.key)
		t.stored, t.written = state.Stored(t.key)
		if t.key.Resource == kinds.Nodes {
			t.node = state.Node(t.key.Name)
			t.written = t.node.GetVersion()
		}
		if t.task = nil; t.key.Resource == kinds.Pods && t.stored == nil {
			pod, _ := state.Pod(t.key.Namespace, t.key.Name)
			t.task, t.written = pod.Task, pod.Task.GetMetadata().GetVersion()
		}
	})
	if t.live = nil; t.entry != nil {
		t.live, err = t.entry.Decode(t.resource.Stored())
	}
	return err
}

func (t *transaction) notFound() error {
	return apierrors.NewNotFound(t.resource.GroupResource(), t.key.Name)
}

func (t *transaction) conflict(message string, args ...any) error {
	return apierrors.NewConflict(t.resource.GroupResource(), t.key.Name, fmt.Errorf(message, args...))
}

// isCurrent reports whether the object has not been written since a version. Versions are not compared for equality,
// because managers give the same object different versions.
func (t *transaction) isCurrent(v cache.Version) bool {
	return v == t.entry.Version || v.Index() >= max(t.written, 1) && v.Index() <= t.index
}

// commit translates a write and sends it to the leader. Except for a deletion, it returns the object as users read it.
func (t *transaction) commit(ctx context.Context, write translate.Write) (*cache.Entry, error) {
	if t.isVolatile() {
		return t.commitVolatile(ctx, write)
	}
	if err := cmp.Or(t.checkStorage(write.Object), t.checkEndpoints(write.Object), t.checkWorkload(write),
		t.checkEndingField(write.Object), t.checkNewImage(write.Object), t.checkPausedTemplate(ctx, write)); err != nil {
		return nil, err
	}
	var plan translate.Result
	var errs field.ErrorList
	write.Now, write.Submitted, write.ReplacesTemplate = time.Now(), t.submitted, t.replacesTemplate
	// The state may be newer than t.index. If the namespace has changed in between, the leader reports a conflict.
	t.server.cache.Read(func(state cache.Snapshot) {
		write.Late = t.late(state.Format)
		plan, errs = translate.Plan(state.State, write)
		// The janitor adds the newer fields once the cluster's upgrade is finalized.
		plan.Request = format.Strip(&clusterpb.Cluster{Format: max(state.Format, format.Third)}, plan.Request)
	})
	if len(errs) > 0 {
		return nil, invalid(write.Object, errs)
	}
	if err := t.checkIngressClass(plan.Object); err != nil {
		return nil, err
	}
	plan.Request.StopGrace = t.grace
	plan.Request.Index, plan.Request.DryRun, t.sent = t.index, t.dryRun, true
	written, err := t.send(ctx, plan.Request)
	if isRejection(err) {
		return nil, invalidTranslation(write.Object, err)
	}
	if err != nil {
		return nil, err
	}
	t.warn(plan.Warnings...)
	t.warn(settingNames().Warnings(written)...)
	// The write has succeeded even if this manager's copy of the state lags behind. Later reads wait for that copy to
	// catch up.
	visible := !t.dryRun && t.server.cache.AwaitIndex(ctx, written.GetIndex()) == nil
	if visible && translate.AffectsBindings(t.key.Resource) {
		defer t.server.wakeJanitor.Notify()
	}
	if write.Delete {
		return t.entry, nil
	}
	if entry := t.server.cache.Get(t.key); visible && entry != nil {
		return entry, nil
	}
	return t.preview(plan.Object, written)
}

// send sends a write to the leader. During an upgrade, a leader of release eb4b120e rejects the fields about revisions,
// so send repeats the write without them.
func (t *transaction) send(ctx context.Context, r *kubepb.WriteDocumentsRequest) (*kubepb.WriteDocumentsResponse, error) {
	written, err := t.server.store.WriteDocuments(ctx, r)
	if len(r.GetRevisions()) == 0 || !text.IsUnknownField(err) {
		return written, err
	}
	if r.GetUndo() {
		t.warn("the leader has not been upgraded, and cannot restore the revision's image digests: pods get the images that have these names now")
	}
	r.Revisions, r.Undo = nil, false
	return t.server.store.WriteDocuments(ctx, r)
}

// checkPausedTemplate authorizes a new template of a paused Deployment with a dry run of its rollout. The write itself
// changes no service, so the leader does not check the template. Without the dry run, the template would run with the
// permissions of the user who later resumes the Deployment.
func (t *transaction) checkPausedTemplate(ctx context.Context, write translate.Write) error {
	next, isDeployment := write.Object.(*appsv1.Deployment)
	old, exists := t.stored.(*appsv1.Deployment)
	if !isDeployment || !exists || write.Delete || !next.Spec.Paused || equality.Semantic.DeepEqual(old.Spec.Template, next.Spec.Template) {
		return nil
	}
	trial, resumed := *t, next.DeepCopy()
	trial.dryRun, trial.warn, resumed.Spec.Paused = true, func(...string) {}, false
	_, err := trial.commit(ctx, translate.Write{Object: resumed})
	return err
}

// preview returns the entry for an object that the cache does not contain.
func (t *transaction) preview(obj kinds.Object, written *kubepb.WriteDocumentsResponse) (*cache.Entry, error) {
	var balancer *clusterpb.Balancer
	for _, b := range written.GetBalancers() {
		if t.key.Resource == kinds.Services && b.GetSpec().GetName() == t.key.Name {
			balancer = b
		}
	}
	t.server.cache.Read(func(state cache.Snapshot) { obj = state.Preview(obj, balancer) })
	var version cache.Version
	if !t.dryRun {
		version = cache.VersionAt(written.GetIndex())
	} else if t.entry != nil {
		// Keep the live status, because a predicted status would clutter "kubectl diff".
		if version = t.entry.Version; statusField(obj).IsValid() && !t.statusOnly {
			statusField(obj).Set(statusField(t.live))
		}
	}
	return cache.NewEntry(obj, version)
}

// statusField returns obj's status, or an invalid value if its kind has none.
func statusField(obj kinds.Object) reflect.Value {
	return reflect.ValueOf(obj).Elem().FieldByName("Status")
}
