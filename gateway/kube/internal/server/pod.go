package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// stopPod deletes a pod of a workload. The workload replaces the pod, unless the pod has finished.
func (d *deletion) stopPod(ctx context.Context) error {
	pod, ok := podSource{d.server.cache}.Pod(d.key.Namespace, d.key.Name)
	stop := d.stopRequest(pod.Task)
	switch {
	case !ok:
		return d.notFound()
	case d.dryRun || d.live.GetDeletionTimestamp() != nil && !stop.GetForce() && (d.grace == nil || pod.Task == nil):
		return d.server.checkWrite(ctx, d.resource, d.stack())
	}
	if owner := metav1.GetControllerOf(d.live); owner != nil && owner.Kind == "Job" && lifecycle.Ended(pod.Task.GetStatus().GetState()) {
		job := d.server.newDeletion(view.Key{Resource: kinds.Jobs, Namespace: d.key.Namespace, Name: owner.Name}, d.options, func(...string) {})
		if err := job.read(); err != nil {
			return err
		}
		if live, ok := job.live.(*batchv1.Job); ok && job.stored != nil {
			view.DeletePod(live, d.key.Name)
			_, err := job.commit(ctx, translate.Write{Object: job.document(live)})
			return err
		}
	}
	if _, err := controlpb.NewTaskServiceClient(d.server.daemon).StopTask(ctx, stop); err != nil {
		return err
	}
	// Wait for the cache, because the next eviction must see the reduced disruption budget.
	_, err := d.server.catchUp(ctx)
	return err
}

// quickStop is the time in which a pod stops if it does not use its grace period, which is a whole number of seconds.
const quickStop = 500 * time.Millisecond

// awaitQuickReplacement delays the response to the deletion of a StatefulSet's pod until the pod is gone, for at most
// quickStop. After the response, kubectl 1.34 gets the pod and then lists it. If a new pod takes the name between these
// requests, kubectl waits for that pod's deletion forever, and a pod that stops at once is replaced just then. See
// https://github.com/kubernetes/kubernetes/issues/135562.
func (d *deletion) awaitQuickReplacement(ctx context.Context) {
	owner := metav1.GetControllerOf(d.live)
	if d.dryRun || d.key.Resource != kinds.Pods || owner == nil || owner.Kind != "StatefulSet" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, quickStop)
	defer cancel()
	// The deletion has succeeded, even if the pod is still terminating.
	_ = d.server.cache.Await(ctx, func(state cache.Snapshot) bool {
		pod, ok := state.Pod(d.key.Namespace, d.key.Name)
		return !ok || pod.Task.GetId() != string(d.live.GetUID())
	})
}

// requestGrace replaces the pod's terminationGracePeriodSeconds for this deletion.
func (d *deletion) requestGrace(seconds int64) error {
	if limit := int64(kubepod.MaxGrace.Seconds()); seconds > limit {
		return apierrors.NewBadRequest(fmt.Sprintf("gracePeriodSeconds %d: use at most %d", seconds, limit))
	}
	if seconds < 0 {
		seconds = 1 // as in Kubernetes
	}
	d.server.cache.Read(func(state cache.Snapshot) {
		if feature.PodTermination.At(state.Format) {
			d.grace = &durationpb.Duration{Seconds: seconds}
		}
	})
	if d.grace == nil {
		d.warn("gracePeriodSeconds has no effect on a running pod until the cluster's upgrade is finalized")
	}
	return nil
}

// stopRequest sets the optional fields only where they have an effect, because an older leader rejects them.
func (d *deletion) stopRequest(t *clusterpb.Task) *controlpb.StopTaskRequest {
	r := &controlpb.StopTaskRequest{Task: t.GetId(), Grace: d.grace}
	immediate := d.options.GracePeriodSeconds != nil && *d.options.GracePeriodSeconds == 0
	d.server.cache.Read(func(state cache.Snapshot) {
		r.Force = immediate && state.IsUnreachable(t.GetNodeId())
		r.Eviction = d.eviction && t.GetRun() > 0 && feature.PodTermination.At(state.Format)
	})
	return r
}

// checkEndingField rejects a limit of a pod or a Job that would be dropped during an upgrade.
func (t *transaction) checkEndingField(obj kinds.Object) error {
	name := translate.EndingField(obj)
	if name == "" {
		return nil
	}
	return t.require(obj, feature.KubernetesWrites, name)
}

// checkNewImage rejects a new image that would cost a Pod its emptyDir, because nothing restarts in place during an
// upgrade.
func (t *transaction) checkNewImage(obj kinds.Object) error {
	pod, isPod := obj.(*corev1.Pod)
	old, exists := t.stored.(*corev1.Pod)
	if !isPod || !exists || !slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.EmptyDir != nil }) {
		return nil
	}
	same := func(a, b corev1.Container) bool { return a.Image == b.Image }
	if slices.EqualFunc(old.Spec.Containers, pod.Spec.Containers, same) && slices.EqualFunc(old.Spec.InitContainers, pod.Spec.InitContainers, same) {
		return nil
	}
	return t.require(obj, feature.KubernetesWrites, "changing the image of a Pod with an emptyDir")
}

// removeRun deletes a Job of a CronJob.
func (d *deletion) removeRun(ctx context.Context) error {
	owner := metav1.GetControllerOf(d.live)
	run, err := strconv.ParseUint(d.key.Name[strings.LastIndexByte(d.key.Name, '-')+1:], 10, 64)
	switch {
	case owner == nil || err != nil:
		return d.notFound()
	case d.dryRun:
		return d.server.checkWrite(ctx, d.resource, d.stack())
	}
	_, err = controlpb.NewServiceServiceClient(d.server.daemon).RemoveRun(ctx, &controlpb.RemoveRunRequest{
		Service: names.Service(d.key.Namespace, kinds.CronJobs, owner.Name), Run: run,
	})
	return err
}

func (s *Server) evict(ctx context.Context, r *request) error {
	var eviction policyv1.Eviction
	if err := r.decode(&eviction, r.resource.kindOf(r.subresource)); err != nil {
		return err
	}
	if eviction.Name != r.name {
		return apierrors.NewBadRequest("name in URL does not match name in Eviction object")
	}
	options := cmp.Or(eviction.DeleteOptions, &metav1.DeleteOptions{})
	options.DryRun = append(options.DryRun, r.URL.Query()["dryRun"]...)
	if err := invalidOptions("DeleteOptions", metavalidation.ValidateDeleteOptions(options)); err != nil {
		return err
	}
	d := s.newDeletion(r.key(), options, r.warn)
	d.eviction = true
	replaced, err := d.replaceFirst(ctx)
	if err == nil && !replaced {
		err = d.execute(ctx)
	}
	if err != nil {
		return err
	}
	return writeJSON(r.w, http.StatusCreated, &metav1.Status{TypeMeta: v1Type("Status"), Status: metav1.StatusSuccess, Code: http.StatusCreated})
}

// checkBudgets rejects an eviction that a PodDisruptionBudget does not allow.
func (d *deletion) checkBudgets() error {
	pod, ok := d.live.(*corev1.Pod)
	if !ok || pod.Status.Phase != corev1.PodRunning || pod.DeletionTimestamp != nil {
		return nil
	}
	budgets, err := listObjects[*policyv1.PodDisruptionBudget](d.server.cache, d.key.Namespace)
	if err != nil {
		return err
	}
	for _, budget := range budgets {
		selector, err := metav1.LabelSelectorAsSelector(budget.Spec.Selector)
		if err != nil || !selector.Matches(labels.Set(pod.Labels)) || allowsEviction(budget, pod) {
			continue
		}
		denial := apierrors.NewTooManyRequests("Cannot evict pod as it would violate the pod's disruption budget.", 0)
		denial.ErrStatus.Details.Causes = []metav1.StatusCause{{
			Type:    policyv1.DisruptionBudgetCause,
			Message: fmt.Sprintf("The disruption budget %s needs %d healthy pods and has %d currently", budget.Name, budget.Status.DesiredHealthy, budget.Status.CurrentHealthy),
		}}
		return denial
	}
	return nil
}

func allowsEviction(budget *policyv1.PodDisruptionBudget, pod *corev1.Pod) bool {
	if view.IsReady(pod) {
		return budget.Status.DisruptionsAllowed > 0
	}
	policy := budget.Spec.UnhealthyPodEvictionPolicy
	return policy != nil && *policy == policyv1.AlwaysAllow || budget.Status.CurrentHealthy >= budget.Status.DesiredHealthy
}

// listObjects decodes the objects of one type in a namespace, or in all namespaces if it is empty.
func listObjects[T kinds.Object](c *cache.Cache, namespace string) ([]T, error) {
	var none T
	resource := kinds.Of(none)
	query, errQuery := cache.NewQuery(resource, namespace, nil, nil)
	entries, _, errList := c.List(query, 0)
	errs := []error{errQuery, errList}
	var objects []T
	for _, entry := range entries {
		obj, err := entry.Decode(resource)
		if typed, ok := obj.(T); ok {
			objects = append(objects, typed)
		}
		errs = append(errs, err)
	}
	return objects, errors.Join(errs...)
}

func (s *Server) serveStream(ctx context.Context, r *request) error {
	ctx, cancel := s.untilRevoked(ctx, r)
	defer cancel()
	serve := s.streams.Log
	switch r.subresource {
	case "exec":
		serve = s.streams.Exec
	case "attach":
		serve = s.streams.Attach
	case "portforward":
		serve = s.streams.PortForward
	}
	return serve(r.w, r.WithContext(ctx), r.namespace, r.name)
}

func (s *Server) serveMetrics(ctx context.Context, r *request) error {
	selector, err := labels.Parse(r.URL.Query().Get("labelSelector"))
	if err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	if r.resource.Plural == kinds.Nodes {
		list, err := s.streams.NodeMetrics(ctx, r.name, selector)
		if err != nil {
			return err
		}
		return writeMetrics(r, list, list.Items)
	}
	list, err := s.streams.PodMetrics(ctx, r.namespace, r.name, selector)
	if err != nil {
		return err
	}
	return writeMetrics(r, list, list.Items)
}

// writeMetrics writes the list, or its only item if the request has a name.
func writeMetrics[List, Item any](r *request, list List, items []Item) error {
	switch {
	case r.name == "":
		return writeJSON(r.w, http.StatusOK, list)
	case len(items) == 0:
		return apierrors.NewNotFound(r.resource.GroupResource(), r.name)
	}
	return writeJSON(r.w, http.StatusOK, &items[0])
}

// podSource implements streams.Source.
type podSource struct{ cache *cache.Cache }

// Pod returns the pod with a name.
func (p podSource) Pod(namespace, name string) (pod view.Pod, ok bool) {
	p.cache.Read(func(state cache.Snapshot) { pod, ok = state.Pod(namespace, name) })
	return pod, ok
}

// Pods returns the pods of a namespace, or of all namespaces if it is empty.
func (p podSource) Pods(namespace string) (pods []view.Pod) {
	p.cache.Read(func(state cache.Snapshot) { pods = state.Pods(namespace) })
	return pods
}

// Nodes returns all nodes.
func (p podSource) Nodes() (nodes []*corev1.Node) {
	p.cache.Read(func(state cache.Snapshot) { nodes = state.Nodes() })
	return nodes
}
