package view

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/stack"
)

// workloadResources maps the workload kinds that keep revisions to their resources.
//
//nolint:gochecknoglobals // a constant table
var workloadResources = map[string]string{"Deployment": kinds.Deployments, "StatefulSet": kinds.StatefulSets, "DaemonSet": kinds.DaemonSets}

// workload is a Deployment, StatefulSet, DaemonSet, Job, CronJob or bare Pod, with its service and tasks. It outlives
// its document and its service until its last task is gone.
type workload struct {
	// name is the name of the service. key is empty until the service has been seen.
	name    string
	key     Key
	service *clusterpb.Service
	// owner is the last stored version of the object, and deleted is set if it is no longer stored.
	owner     kinds.Object
	deleted   bool
	revisions []*revision
	// template is the owner's own pod template.
	template *revision

	slots []slot // by number
	tasks int
	// lastSpec is the spec of the last task received. Tasks with equal specs share it.
	lastSpec *clusterpb.TaskSpec

	stale            map[uint32]bool // the numbers of the slots whose pods are out of date
	documentsChanged bool
}

// slot contains a slot's tasks, newest first, and the pods that they appear as.
type slot struct {
	tasks []*clusterpb.Task
	pods  []*pod
}

// revision is a pod template.
type revision struct {
	// key is the ReplicaSet or ControllerRevision, if there is one.
	key Key
	uid types.UID
	// hashes are the label values by which tasks refer to the revision.
	hashes   []string
	template *corev1.PodTemplateSpec
	owners   []metav1.OwnerReference
}

type taskLocation struct {
	workload *workload
	slot     uint32
}

// workloads indexes the workloads. Tasks refer to their workload by the service's name, not its ID. The reason is that
// a deleted and re-created object gets a new service ID while the old service's pods are still terminating.
type workloads struct {
	byName      map[string]*workload
	byServiceID map[string]*workload
	byOwner     map[string]map[Key]*workload // by namespace
	byTask      map[string]taskLocation
}

func newWorkloads() workloads {
	return workloads{
		make(map[string]*workload), make(map[string]*workload), make(map[string]map[Key]*workload), make(map[string]taskLocation),
	}
}

func (ws *workloads) of(key Key) *workload { return ws.byOwner[key.Namespace][key] }

// live returns the workload of a stored object, or an empty workload.
func (ws *workloads) live(key Key) *workload {
	if w := ws.of(key); w != nil && !w.deleted {
		return w
	}
	return &workload{key: key}
}

// in returns the workloads of a namespace, ordered by name.
func (ws *workloads) in(namespace string) []*workload {
	return slices.SortedFunc(maps.Values(ws.byOwner[namespace]), func(a, b *workload) int { return cmp.Compare(a.name, b.name) })
}

func (ws *workloads) named(name string) *workload {
	if ws.byName[name] == nil {
		ws.byName[name] = &workload{name: name}
	}
	return ws.byName[name]
}

func (ws *workloads) putService(svc *clusterpb.Service) *workload {
	w := ws.named(svc.GetSpec().GetName())
	resource, name, _ := strings.Cut(svc.GetSpec().GetLabels()[kubename.OwnerLabel], "/")
	key := Key{resource, stack.Of(svc.GetSpec()), name}
	if w.service.GetId() != svc.GetId() || w.key != key {
		w.documentsChanged = true
		w.markAll()
	}
	if w.service.GetSpec().GetBlocked() != svc.GetSpec().GetBlocked() || key.Resource == kinds.CronJobs {
		w.markAll()
	}
	ws.unlist(w)
	w.key, w.service, ws.byServiceID[svc.GetId()] = key, svc, w
	if ws.byOwner[key.Namespace] == nil {
		ws.byOwner[key.Namespace] = make(map[Key]*workload)
	}
	ws.byOwner[key.Namespace][key] = w
	return w
}

func (ws *workloads) removeService(id string) *workload {
	w := ws.byServiceID[id]
	delete(ws.byServiceID, id)
	if w == nil || w.service.GetId() != id {
		return nil
	}
	w.service = nil
	w.markAll()
	return w
}

func (ws *workloads) putTask(t *clusterpb.Task) *workload {
	ws.removeTask(t.GetId())
	w, number := ws.named(t.GetServiceName()), t.GetSlot()
	if proto.Equal(t.GetSpec(), w.lastSpec) {
		t.Spec = w.lastSpec
	}
	w.lastSpec, t.ServiceLabels, t.Files, t.Ports = t.GetSpec(), nil, nil, nil
	s := w.slot(number)
	i, _ := slices.BinarySearchFunc(s.tasks, t, lifecycle.NewestFirst)
	s.tasks = slices.Insert(s.tasks, i, t)
	w.tasks++
	w.markSlot(number)
	ws.byTask[t.GetId()] = taskLocation{w, number}
	return w
}

func (ws *workloads) removeTask(id string) *workload {
	at, ok := ws.byTask[id]
	if !ok {
		return nil
	}
	delete(ws.byTask, id)
	s := at.workload.slot(at.slot)
	s.tasks = slices.DeleteFunc(s.tasks, func(t *clusterpb.Task) bool { return t.GetId() == id })
	at.workload.tasks--
	at.workload.markSlot(at.slot)
	return at.workload
}

// release deletes a workload that has neither a service nor tasks.
func (ws *workloads) release(w *workload) {
	if w.service == nil && w.tasks == 0 {
		delete(ws.byName, w.name)
		ws.unlist(w)
	}
}

func (ws *workloads) unlist(w *workload) {
	if ws.of(w.key) != w {
		return
	}
	delete(ws.byOwner[w.key.Namespace], w.key)
	if len(ws.byOwner[w.key.Namespace]) == 0 {
		delete(ws.byOwner, w.key.Namespace)
	}
}

// slot returns the slot with the given number. The pointer is valid until the next call.
func (w *workload) slot(number uint32) *slot {
	for len(w.slots) <= int(number) {
		w.slots = append(w.slots, slot{})
	}
	return &w.slots[number]
}

func (w *workload) markSlot(number uint32) {
	if w.stale == nil {
		w.stale = make(map[uint32]bool)
	}
	w.stale[number] = true
}

func (w *workload) markAll() {
	for number, s := range w.slots {
		if len(s.tasks)+len(s.pods) > 0 {
			w.markSlot(uint32(number))
		}
	}
}

// markTasksOn marks the slots that have a task on one of the nodes, and reports whether there are any.
func (w *workload) markTasksOn(nodeIDs map[string]bool) (found bool) {
	for number, s := range w.slots {
		if slices.ContainsFunc(s.tasks, func(t *clusterpb.Task) bool { return nodeIDs[t.GetNodeId()] }) {
			w.markSlot(uint32(number))
			found = true
		}
	}
	return found
}

// pods yields the workload's pods in slot order.
func (w *workload) pods() iter.Seq[*pod] { return w.podsOfSlots(0, len(w.slots)) }

// podsOfSlots yields the pods of the slots from first to end-1.
func (w *workload) podsOfSlots(first, end int) iter.Seq[*pod] {
	return func(yield func(*pod) bool) {
		for _, s := range w.slots[min(first, len(w.slots)):min(end, len(w.slots))] {
			for _, p := range s.pods {
				if !yield(p) {
					return
				}
			}
		}
	}
}

// load reads the workload's documents, and marks the slots whose pods are changed by those documents. Scaling a
// workload or adding a revision marks no slot.
func (w *workload) load(owner kinds.Object, documents map[Key]document) {
	w.documentsChanged = false
	if w.deleted = owner == nil; w.deleted {
		w.markAll()
		return
	}
	if kinds.IsOrphaned(owner) || w.owner != nil && w.owner.GetUID() != owner.GetUID() {
		w.markAll() // the pods lose or change their owner
	}
	w.owner, w.revisions = owner, revisionsOf(w.key, documents)
	w.template = &revision{template: templateOf(owner), owners: controlledBy(owner)}
	if w.key.Resource == kinds.Pods {
		w.markSlot(1)
	}
	for number, s := range w.slots {
		for _, p := range s.pods {
			if r := w.revisionOf(p.Task); r.uid == "" || r.uid != p.revision.uid {
				w.markSlot(uint32(number))
			}
		}
	}
}

// revisionOf returns the revision that a task was created from, or else the owner's template.
func (w *workload) revisionOf(t *clusterpb.Task) *revision {
	return w.revisionWithHash(hashOf(t.GetSpec()))
}

func (w *workload) revisionWithHash(hash string) *revision {
	for _, r := range w.revisions {
		if hash != "" && slices.Contains(r.hashes, hash) {
			return r
		}
	}
	return w.template
}

// hashOf returns the label that identifies the revision of a task spec.
func hashOf(spec *clusterpb.TaskSpec) string {
	return cmp.Or(spec.GetLabels()[appsv1.DefaultDeploymentUniqueLabelKey], spec.GetLabels()[appsv1.ControllerRevisionHashLabelKey])
}

func revisionsOf(owner Key, documents map[Key]document) (list []*revision) {
	for key, d := range documents {
		if o, ok := ownerOf(key, d.object); !ok || o != owner {
			continue
		}
		r, labels := &revision{key: key, uid: derivedUID(string(d.object.GetUID()), key.Name)}, d.object.GetLabels()
		switch obj := d.object.(type) {
		case *appsv1.ReplicaSet:
			r.template, r.owners = &obj.Spec.Template, controlledBy(obj)
			r.hashes = []string{labels[appsv1.DefaultDeploymentUniqueLabelKey]}
		case *appsv1.ControllerRevision:
			var patch struct {
				Spec struct {
					Template corev1.PodTemplateSpec `json:"template"`
				} `json:"spec"`
			}
			if utiljson.Unmarshal(obj.Data.Raw, &patch) != nil {
				continue // the pods of this revision fall back to the owner's template
			}
			r.template, r.owners = &patch.Spec.Template, obj.OwnerReferences
			r.hashes = []string{key.Name, labels[appsv1.ControllerRevisionHashLabelKey]}
		}
		list = append(list, r)
	}
	return list
}

func templateOf(owner kinds.Object) *corev1.PodTemplateSpec {
	switch o := owner.(type) {
	case *appsv1.Deployment:
		return &o.Spec.Template
	case *appsv1.StatefulSet:
		return &o.Spec.Template
	case *appsv1.DaemonSet:
		return &o.Spec.Template
	case *batchv1.Job:
		return &o.Spec.Template
	case *batchv1.CronJob:
		return &o.Spec.JobTemplate.Spec.Template
	case *corev1.Pod:
		return &corev1.PodTemplateSpec{ObjectMeta: o.ObjectMeta, Spec: o.Spec}
	}
	return new(corev1.PodTemplateSpec)
}
