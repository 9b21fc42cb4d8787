package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kinds/ownership"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// edit is a request to create, replace or patch an object.
type edit struct {
	*request
	metav1.PatchOptions
	data []byte
	// patchType is empty unless the request is a patch.
	patchType types.PatchType
	// object is the body of a request that creates or replaces an object.
	object kinds.Object
}

func (r *request) parseEdit() (*edit, error) {
	e := &edit{request: r}
	if err := r.options(&e.PatchOptions); err != nil {
		return nil, err
	}
	var err error
	optionsKind := map[string]string{verbCreate: "CreateOptions", verbUpdate: "UpdateOptions", verbPatch: "PatchOptions"}[r.verb]
	if r.verb == verbPatch {
		var mediaType string
		e.data, mediaType, err = r.body(patchTypes(r.subresource)...)
		e.patchType = types.PatchType(mediaType)
	} else {
		e.data, err = r.objectBody()
	}
	if err = cmp.Or(err, invalidOptions(optionsKind, metavalidation.ValidatePatchOptions(&e.PatchOptions, e.patchType))); err != nil {
		return nil, err
	}
	if e.FieldManager == "" {
		program, _, _ := strings.Cut(text.Printable(r.UserAgent()), "/")
		e.FieldManager = strings.ToValidUTF8(program[:min(len(program), metavalidation.FieldManagerMaxLength)], "")
	}
	if r.verb == verbPatch || r.subresource == "scale" {
		return e, nil
	}
	var warnings []string
	if e.object, warnings, err = r.resource.Decode(e.data, e.FieldValidation); err != nil {
		return nil, err
	}
	r.warn(warnings...)
	if r.verb == verbCreate {
		r.name = e.object.GetName()
	}
	return e, nil
}

// isCreation reports whether the request creates an object in a namespace.
func (r *request) isCreation() bool {
	return r.verb == verbCreate && r.subresource == "" && r.resource.Namespaced
}

// put serves create, update and patch. A creation is first tried without [Server.authorize]: the leader authorizes the
// write and detects an outdated cache, and the response contains only the caller's own object. If this server itself
// rejects that attempt, the error may be due to an outdated cache, or may reveal other objects. In that case, put calls
// authorize and repeats the creation.
func (s *Server) put(ctx context.Context, r *request) error {
	e, err := r.parseEdit()
	if err != nil {
		return err
	}
	if _, err := newEncoder(r); err != nil {
		return err
	}
	t := &transaction{server: s, resource: r.resource, key: r.key(), dryRun: len(e.DryRun) > 0, warn: r.warn, replacesTemplate: e.replacesTemplate()}
	t.statusOnly = r.subresource == "status"
	if r.verb != verbUpdate { // the body of an update usually contains the server's defaults
		t.submitted = e.data
	}
	if err := t.identifyAuthor(ctx); err != nil {
		return err
	}
	if r.isCreation() {
		if err := e.write(ctx, t); t.sent {
			return err
		}
		if _, err := s.authorize(ctx, r); err != nil {
			return err
		}
	}
	return e.write(ctx, t)
}

// write applies an edit and sends the response.
func (e *edit) write(ctx context.Context, t *transaction) error {
	r := e.request
	var result *cache.Entry
	var code int
	err := t.run(ctx, func() error {
		if r.verb == verbCreate && r.name == "" {
			// Each attempt generates a new name, so discard any object that was found under an earlier attempt's name.
			t.entry, t.live, t.stored = nil, nil, nil
		}
		if t.isProvidedClass() && e.patchType == types.ApplyYAMLPatchType {
			t.live = nil // the manifest replaces the class instead of conflicting with it
		}
		obj, err := e.apply(t)
		if err != nil {
			return err
		}
		if err := e.authorizeEffects(ctx, t, obj); err != nil {
			return err
		}
		if t.live != nil && r.verb != verbCreate {
			code = http.StatusOK
			result, err = t.update(ctx, obj)
			return err
		}
		code = http.StatusCreated
		result, err = t.create(ctx, obj)
		if apierrors.IsInvalid(err) && strings.Contains(obj.GetAnnotations()["helm.sh/hook"], "pre-delete") {
			r.warn(`Helm cannot remove the release without this hook, unless you run "helm uninstall --no-hooks"`)
		}
		return err
	})
	if err == nil && t.finalized {
		err = t.releaseDependents(ctx, metav1.DeletePropagationBackground)
	}
	if err != nil {
		return err
	}
	if kubename.DefinesStorage(t.key.Resource) && !t.dryRun {
		t.server.bindLate(ctx, r.warn)
	}
	return r.respond(code, result)
}

// apply returns the object that the request describes, in the stored API version, with defaults and managed fields.
func (e *edit) apply(t *transaction) (obj kinds.Object, err error) {
	var live kinds.Object
	switch {
	case e.verb == verbCreate:
	case t.live != nil:
		live = kinds.Convert(t.live, e.resource.Resource)
	case e.patchType != types.ApplyYAMLPatchType || e.resource.ReadOnly || t.statusOnly:
		return nil, cmp.Or(e.checkName(e.object), t.notFound())
	}
	switch {
	case e.subresource == "scale":
		obj, err = e.scaled(live)
	case e.patchType == types.ApplyYAMLPatchType:
		obj, err = ownership.Apply(e.resource.Resource, live, e.data, e.FieldManager, e.Force != nil && *e.Force)
	case e.patchType != "":
		obj = e.resource.New()
		err = e.patch(live, obj)
	default:
		obj = kinds.Copy(e.object)
	}
	if err != nil {
		return nil, err
	}
	if err := e.checkName(obj); err != nil {
		return nil, err
	}
	obj.SetNamespace(e.namespace)
	if e.patchType != types.ApplyYAMLPatchType {
		kinds.Default(obj)
		ownership.Update(live, obj, e.FieldManager, e.subresource)
	}
	return kinds.Convert(obj, e.resource.Stored()), nil
}

// checkName checks that obj, if it is not nil, is the object in the URL.
func (r *request) checkName(obj metav1.Object) error {
	switch {
	case obj == nil:
	case obj.GetName() != r.name:
		return apierrors.NewBadRequest(fmt.Sprintf("the name of the object (%s) does not match the name on the URL (%s)", obj.GetName(), r.name))
	case r.resource.Namespaced && obj.GetNamespace() != "" && obj.GetNamespace() != r.namespace:
		return apierrors.NewBadRequest("the namespace of the provided object does not match the namespace sent on the request")
	}
	return nil
}

func (t *transaction) create(ctx context.Context, obj kinds.Object) (*cache.Entry, error) {
	if err := t.checkNamespace(); err != nil {
		return nil, err
	}
	generated := obj.GetName() == ""
	kinds.Prepare(obj, nil)
	if errs := kinds.Validate(obj, nil); len(errs) > 0 {
		return nil, invalid(obj, errs)
	}
	t.key.Name, t.written = obj.GetName(), 0
	switch exists := t.server.cache.Get(t.key) != nil && !t.isProvidedClass(); {
	case obj.GetResourceVersion() != "" && obj.GetResourceVersion() != "0":
		return nil, apierrors.NewBadRequest("resourceVersion should not be set on objects to be created")
	case exists && generated:
		return nil, apierrors.NewGenerateNameConflict(t.resource.GroupResource(), t.key.Name, 1)
	case exists:
		return nil, apierrors.NewAlreadyExists(t.resource.GroupResource(), t.key.Name)
	}
	return t.commit(ctx, translate.Write{Object: t.document(obj)})
}

func (t *transaction) checkNamespace() error {
	if !t.resource.Namespaced {
		return nil
	}
	var exists, terminating bool
	t.server.cache.Read(func(state cache.Snapshot) {
		key := view.Key{Resource: kinds.Namespaces, Name: t.key.Namespace}
		stored, _ := state.Stored(key)
		exists, terminating = state.Entry(key) != nil, stored != nil && stored.GetDeletionTimestamp() != nil
	})
	switch {
	case !exists:
		return apierrors.NewNotFound(corev1.Resource(kinds.Namespaces), t.key.Namespace)
	case terminating:
		return apierrors.NewForbidden(t.resource.GroupResource(), t.key.Name,
			fmt.Errorf("unable to create new content in namespace %s because it is being terminated", t.key.Namespace))
	}
	return nil
}

func (t *transaction) update(ctx context.Context, obj kinds.Object) (*cache.Entry, error) {
	version, err := cache.ParseVersion(obj.GetResourceVersion())
	switch {
	case err != nil:
		return nil, err
	case t.isComputed() && t.task == nil:
		return nil, apierrors.NewForbidden(t.resource.GroupResource(), t.key.Name,
			errors.New("muster computes this object from the workload that owns it; change the workload's template instead"))
	case obj.GetUID() != "" && obj.GetUID() != t.live.GetUID():
		return nil, t.conflict("Precondition failed: UID in precondition: %s, UID in object meta: %s", obj.GetUID(), t.live.GetUID())
	case version == 0 && t.key.Resource == kinds.Leases:
		return nil, invalid(obj, field.ErrorList{field.Invalid(field.NewPath("metadata", "resourceVersion"), 0, "must be specified for an update")})
	case version != 0 && !t.isCurrent(version):
		return nil, t.conflict("the object has been modified; please apply your changes to the latest version and try again")
	case t.statusOnly:
		return t.updateStatus(ctx, obj)
	}
	if t.isProvided() && t.key.Resource != kinds.ServiceAccounts && !t.isProvidedClass() {
		return t.entry, t.skipProvided(ctx)
	}
	if node, ok := obj.(*corev1.Node); ok {
		return t.updateNode(ctx, node)
	}
	obj.SetResourceVersion(t.live.GetResourceVersion())
	kinds.Prepare(obj, t.live)
	if t.task != nil {
		return t.updatePod(ctx, obj)
	}
	if errs := kinds.Validate(obj, t.live); len(errs) > 0 {
		return nil, invalid(obj, errs)
	}
	switch {
	case isSame(obj, t.live):
		t.warnOfIgnoredTrust()
		return t.entry, t.server.checkWrite(ctx, t.resource, t.stack())
	case obj.GetDeletionTimestamp() != nil && len(pendingFinalizers(obj)) == 0 && t.user() == "":
		orphan := (&deletion{transaction: *t, options: &metav1.DeleteOptions{}}).orphansPods()
		if _, err := t.commit(ctx, translate.Write{Object: obj, Delete: true, Orphan: orphan}); err != nil {
			return nil, err
		}
		t.finalized = !t.dryRun
		return cache.NewEntry(obj, t.entry.Version)
	}
	return t.commit(ctx, translate.Write{Object: t.document(obj)})
}

// isComputed reports whether the object is a pod of a workload or a Job of a CronJob.
func (t *transaction) isComputed() bool {
	return t.stored == nil && (t.key.Resource == kinds.Pods || t.key.Resource == kinds.Jobs)
}

// isSame reports whether two objects differ at most in the times of their managed fields.
func isSame(a, b kinds.Object) bool {
	a, b = kinds.Copy(a), kinds.Copy(b)
	for _, obj := range []kinds.Object{a, b} {
		managed := obj.GetManagedFields()
		for i := range managed {
			managed[i].Time = nil
		}
		slices.SortStableFunc(managed, func(x, y metav1.ManagedFieldsEntry) int {
			return cmp.Or(cmp.Compare(x.Manager, y.Manager), cmp.Compare(x.Operation, y.Operation), cmp.Compare(x.Subresource, y.Subresource))
		})
	}
	return equality.Semantic.DeepEqual(a, b)
}

// document removes the parts of obj that muster computes, and returns obj.
func (t *transaction) document(obj kinds.Object) kinds.Object {
	obj.SetResourceVersion("")
	if status := statusField(obj); status.IsValid() {
		status.SetZero()
	}
	// Do not store the node that the scheduler chose. A stored nodeName would pin the pod to that node.
	if pod, ok := obj.(*corev1.Pod); ok {
		if stored, ok := t.stored.(*corev1.Pod); ok {
			pod.Spec.NodeName = stored.Spec.NodeName
			if equality.Semantic.DeepEqual(pod.Spec.Tolerations, kinds.PodTolerations(kinds.Pods, stored.Spec.Tolerations)) {
				pod.Spec.Tolerations = stored.Spec.Tolerations // the defaults are only shown
			}
		}
	}
	if claim, ok := obj.(*corev1.PersistentVolumeClaim); ok {
		if stored, ok := t.stored.(*corev1.PersistentVolumeClaim); ok {
			claim.Spec.VolumeName = cmp.Or(claim.Spec.VolumeName, stored.Spec.VolumeName)
		}
	}
	return obj
}

// updateNode changes the labels, the taints and the availability of a node.
func (t *transaction) updateNode(ctx context.Context, edited *corev1.Node) (*cache.Entry, error) {
	spec, errs := view.NodeSpec(t.node, edited)
	if len(errs) > 0 {
		return nil, invalid(edited, errs)
	}
	if edited.ManagedFields = nil; t.dryRun || isSame(edited, t.live) {
		if err := t.server.checkWrite(ctx, t.resource, ""); err != nil {
			return nil, err
		}
		return cache.NewEntry(edited, t.entry.Version)
	}
	updated, err := controlpb.NewNodeServiceClient(t.server.daemon).UpdateNode(ctx, &controlpb.UpdateNodeRequest{
		Node: t.node.GetId(), Version: t.node.GetVersion(), Spec: spec,
	})
	if isRejection(err) {
		return nil, invalidTranslation(edited, err)
	}
	if err != nil {
		return nil, err
	}
	err = t.server.cache.AwaitIndex(ctx, updated.GetNode().GetVersion())
	return cmp.Or(t.server.cache.Get(t.key), t.entry), err
}
