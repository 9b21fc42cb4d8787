package view

import (
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// batch applies the parts of one batch of changes to a State. It marks each affected unit (a group of objects that are
// rendered together) for rendering.
type batch struct {
	*State

	// touched contains the workloads whose service, documents or tasks changed.
	touched map[*workload]bool
	// written contains the keys of the documents that were written or deleted, and of their owners.
	written []Key
	// movedNodes contains the IDs of the nodes whose pods must be rendered again.
	movedNodes   []string
	nodesChanged bool
}

func (b *batch) apply(p *kubepb.FollowDocumentsResponse) error {
	var errs []error
	for _, id := range p.GetGoneDocuments() {
		b.setDocument(documentKey(id), document{})
	}
	for _, d := range p.GetDocuments() {
		obj, err := decode(d)
		errs = append(errs, err)
		b.setDocument(documentKey(d.GetId()), document{obj, d.GetVersion()})
	}
	for _, id := range p.GetGoneServices() {
		b.touch(b.workloads.removeService(id))
	}
	for _, svc := range p.GetServices() {
		b.touch(b.workloads.putService(svc))
	}
	for _, id := range p.GetGoneTasks() {
		b.touch(b.workloads.removeTask(id))
	}
	for _, t := range p.GetTasks() {
		b.touch(b.workloads.putTask(t))
	}
	b.applyBalancers(p)
	b.applyVolumes(p)
	b.setRootCA(p.GetRootCa())
	for _, id := range p.GetGoneNodes() {
		b.setNode(id, nil)
	}
	for _, n := range p.GetNodes() {
		b.setNode(n.GetId(), n)
	}
	return errors.Join(errs...)
}

func (b *batch) touch(w *workload) {
	if w != nil {
		b.touched[w] = true
	}
}

func (b *batch) setDocument(key Key, d document) {
	stack := key.stack()
	b.written = append(b.written, key)
	for _, obj := range []kinds.Object{b.stored(key), d.object} {
		if owner, ok := ownerOf(key, obj); ok {
			b.written = append(b.written, owner)
		}
	}
	if d.object == nil {
		delete(b.documents[stack], key)
		if len(b.documents[stack]) == 0 {
			delete(b.documents, stack)
		}
		return
	}
	if b.documents[stack] == nil {
		b.documents[stack] = make(map[Key]document)
	}
	b.documents[stack][key] = d
}

// ownerOf returns the workload of a ReplicaSet or a ControllerRevision.
func ownerOf(key Key, obj kinds.Object) (Key, bool) {
	if obj == nil || key.Resource != kinds.ReplicaSets && key.Resource != kinds.ControllerRevisions {
		return Key{}, false
	}
	ref := metav1.GetControllerOfNoCopy(obj)
	if ref == nil {
		return Key{}, false
	}
	return Key{workloadResources[ref.Kind], key.Namespace, ref.Name}, true
}

func (b *batch) applyBalancers(p *kubepb.FollowDocumentsResponse) {
	if gone := p.GetGoneBalancers(); len(gone) > 0 {
		for key, balancer := range b.balancers {
			if slices.Contains(gone, balancer.GetId()) {
				delete(b.balancers, key)
				b.mark(key)
			}
		}
	}
	for _, balancer := range p.GetBalancers() {
		key := Key{kinds.Services, balancer.GetSpec().GetStack(), balancer.GetSpec().GetName()}
		b.balancers[key] = balancer
		b.mark(key)
	}
}

func (b *batch) applyVolumes(p *kubepb.FollowDocumentsResponse) {
	for _, name := range p.GetGoneVolumes() {
		delete(b.volumes, name)
	}
	for _, v := range p.GetVolumes() {
		b.volumes[v.GetId()] = v
	}
}

func (b *batch) setNode(id string, n *clusterpb.Node) {
	old := b.nodes.byID[id]
	if n == nil {
		delete(b.nodes.byID, id)
	} else {
		b.nodes.byID[id] = n
	}
	b.nodesChanged = true
	b.dirty[unit{kind: nodeUnit, id: id}] = true
	if old == nil || n == nil || lifecycle.Down(old) || lifecycle.Down(n) || kubepod.HostIP(old) != kubepod.HostIP(n) {
		b.movedNodes = append(b.movedNodes, id)
	}
}

// mark marks a document for rendering.
func (b *batch) mark(key Key) { b.dirty[unit{kind: documentUnit, key: key}] = true }

// markAll marks a namespace's documents of the given resources.
func (b *batch) markAll(namespace string, resources ...string) {
	for key := range b.documents[namespace] {
		if slices.Contains(resources, key.Resource) {
			b.mark(key)
		}
	}
}

// markVolumesOf marks the PersistentVolumes that refer to a claim.
func (b *batch) markVolumesOf(claim Key) {
	for key, d := range b.documents[""] {
		if v, ok := d.object.(*corev1.PersistentVolume); ok && v.Spec.ClaimRef != nil && v.Spec.ClaimRef.Name == claim.Name {
			b.mark(key)
		}
	}
}

// propagate marks the units that depend on the applied changes.
func (b *batch) propagate() {
	if b.nodesChanged {
		b.propagateNodes()
	}
	slices.SortFunc(b.written, Key.compare)
	b.written = slices.Compact(b.written)
	for _, key := range b.written {
		b.mark(key)
		if w := b.workloads.of(key); w != nil {
			b.touched[w], w.documentsChanged = true, true
		}
	}
	affected := make(map[string]bool)
	for w := range b.touched {
		b.refresh(w)
		affected[w.key.Namespace] = true
	}
	for namespace := range affected {
		b.markAll(namespace, kinds.HorizontalPodAutoscalers, kinds.PodDisruptionBudgets)
	}
	for _, key := range b.written {
		switch key.Resource {
		case kinds.Services:
			b.markService(key)
		case kinds.Endpoints:
			b.dirty[unit{kind: endpointsUnit, key: Key{kinds.Services, key.Namespace, key.Name}}] = true
		case kinds.PersistentVolumeClaims:
			b.markVolumesOf(key)
		case kinds.Namespaces:
			b.dirty[unit{kind: builtinUnit}] = true
		}
		if key.Resource == kinds.IngressClasses || key.Resource == kinds.StorageClasses { // it may replace the built-in class as the default
			b.dirty[unit{kind: builtinUnit}] = true
		}
		if IsProvided(key) {
			b.dirty[unit{kind: builtinUnit}] = true
			b.mark(Key{Resource: kinds.Namespaces, Name: key.Namespace})
		}
	}
}

func (b *batch) propagateNodes() {
	b.dirty[unit{kind: builtinUnit}] = true
	renamed := b.nodes.assignNames()
	for _, id := range renamed {
		b.dirty[unit{kind: nodeUnit, id: id}] = true
	}
	moved := make(map[string]bool)
	for _, id := range slices.Concat(b.movedNodes, renamed) {
		moved[id] = true
	}
	for _, w := range b.workloads.byName {
		if w.key.Resource == kinds.DaemonSets || len(moved) > 0 && w.markTasksOn(moved) {
			b.touched[w] = true
		}
	}
	if b.nodes.collectAddresses() {
		for namespace := range b.documents {
			b.markAll(namespace, kinds.Services, kinds.Ingresses)
		}
	}
}

// refresh computes the pods of a workload's stale slots, and marks the units that show those pods.
func (b *batch) refresh(w *workload) {
	if w.documentsChanged {
		w.load(b.stored(w.key), b.documents[w.key.Namespace])
	}
	if w.owner != nil {
		selecting := b.selectingServices(w.key.Namespace)
		for number := range w.stale {
			before := w.slot(number).pods
			after := w.computePods(number, &b.nodes)
			b.dirty[unit{kind: slotUnit, workload: w, number: number}] = true
			b.markEndpoints(selecting, w, number, before, after)
		}
		b.mark(w.key)
		for _, r := range w.revisions {
			if r.key.Resource == kinds.ReplicaSets || kinds.IsOrphaned(w.owner) {
				b.mark(r.key)
			}
		}
		w.stale = nil
	}
	b.workloads.release(w)
}
