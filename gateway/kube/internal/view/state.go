// Package view renders the cluster's state as Kubernetes objects. It does no I/O and reads no clock, so that all
// managers render the same objects from the same state. See DESIGN.md.
package view

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/internal/kube/kuberbac"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Key identifies an object. Resource is the plural name of its kind. Namespace is empty for a cluster-scoped object,
// such as a Namespace.
type Key struct{ Resource, Namespace, Name string }

func (k Key) compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Resource, o.Resource), cmp.Compare(k.Namespace, o.Namespace), cmp.Compare(k.Name, o.Name))
}

// stack returns the stack that stores the object's document.
func (k Key) stack() string {
	if k.Resource == kinds.Namespaces {
		return k.Name
	}
	return k.Namespace
}

// documentKey parses a document's ID.
func documentKey(id string) Key {
	stack, rest, _ := strings.Cut(id, "/")
	resource, name, _ := strings.Cut(rest, "/")
	if resource == kinds.Namespaces {
		stack = ""
	}
	return Key{resource, stack, name}
}

// Change reports that an object may have changed.
type Change struct {
	Key Key
	// Object is nil if the object no longer exists. It has no resourceVersion. The caller may set the fields of its
	// top-level struct. Its maps, slices and pointers are shared and must not be modified.
	Object kinds.Object
}

type document struct {
	object  kinds.Object
	version uint64
}

// State is a copy of the cluster's documents and of the objects that they translate to. Apply must not run concurrently
// with any other method. Results are shared and must not be modified.
type State struct {
	// Format is the cluster's state format.
	Format uint32
	// Policy contains the rights of service accounts.
	Policy *kuberbac.Policy
	// policyDocuments are the roles, bindings and namespaces, by ID.
	policyDocuments map[string]*clusterpb.Document

	documents map[string]map[Key]document // by stack
	workloads workloads
	balancers map[Key]*clusterpb.Balancer // by the key of the Service
	nodes     nodes
	volumes   map[string]*clusterpb.Volume // by name
	rootCA    string
	// ordersWildcards is set if the cluster has a DNS provider for ACME.
	ordersWildcards bool

	parts   []*kubepb.FollowDocumentsResponse
	dirty   map[unit]bool
	outputs map[unit][]output
}

// New returns an empty State.
func New() *State {
	return &State{
		Policy: kuberbac.New(nil), policyDocuments: make(map[string]*clusterpb.Document),

		documents: make(map[string]map[Key]document),
		volumes:   make(map[string]*clusterpb.Volume),
		workloads: newWorkloads(),
		balancers: make(map[Key]*clusterpb.Balancer),
		nodes:     nodes{byID: make(map[string]*clusterpb.Node)},
		dirty:     map[unit]bool{{kind: builtinUnit}: true},
		outputs:   make(map[unit][]output),
	}
}

// Apply takes ownership of a part of a batch. The batch takes effect with its last part, and only that call returns the
// changes. If an object was replaced by one with another UID, its removal precedes the new object. The error lists the
// documents that cannot be decoded. They are skipped, and the changes are still valid.
func (s *State) Apply(part *kubepb.FollowDocumentsResponse) ([]Change, error) {
	s.parts = append(s.parts, part)
	if part.GetIndex() == 0 {
		return nil, nil
	}
	var errs []error
	b := batch{State: s, touched: make(map[*workload]bool)}
	for _, p := range s.parts {
		errs = append(errs, b.apply(p))
	}
	b.updatePolicy(part.GetFormat())
	b.markIngresses(part.GetFormat())
	s.parts = nil
	s.Format, s.ordersWildcards = part.GetFormat(), part.GetOrdersWildcards()
	b.propagate()
	return s.flush(), errors.Join(errs...)
}

func decode(d *clusterpb.Document) (kinds.Object, error) {
	r, ok := kinds.ByPlural(d.GetResource())
	if !ok {
		return nil, fmt.Errorf("document %s: unknown resource", d.GetId())
	}
	obj := r.New()
	if err := utiljson.Unmarshal(d.GetContent(), obj); err != nil {
		return nil, fmt.Errorf("document %s: %w", d.GetId(), err)
	}
	return obj, nil
}

// Stored returns an object as stored and the log index of its last change, or nil and 0.
func (s *State) Stored(key Key) (obj kinds.Object, version uint64) {
	d := s.documents[key.stack()][key]
	return d.object, d.version
}

func (s *State) stored(key Key) kinds.Object { return s.documents[key.stack()][key].object }

// Objects returns the stored objects of a namespace, including its Namespace object, ordered by resource and name. The
// empty namespace selects the other cluster-scoped objects.
func (s *State) Objects(namespace string) (list []kinds.Object) {
	for _, key := range slices.SortedFunc(maps.Keys(s.documents[namespace]), Key.compare) {
		list = append(list, s.stored(key))
	}
	return list
}

// List returns the stored objects of a resource in all namespaces, in any order.
func (s *State) List(resource string) (list []kinds.Object) {
	for _, documents := range s.documents {
		for key, d := range documents {
			if key.Resource == resource {
				list = append(list, d.object)
			}
		}
	}
	return list
}

// Services returns the services of a namespace's workloads, ordered by name.
func (s *State) Services(namespace string) (list []*clusterpb.Service) {
	for _, w := range s.workloads.in(namespace) {
		if w.service != nil {
			list = append(list, w.service)
		}
	}
	return list
}

// Tasks returns the tasks of the service with that name.
func (s *State) Tasks(service string) (list []*clusterpb.Task) {
	if w := s.workloads.byName[service]; w != nil {
		for _, in := range w.slots {
			list = append(list, in.tasks...)
		}
	}
	return list
}

// Balancer returns the balancer of a Service, or nil.
func (s *State) Balancer(namespace, name string) *clusterpb.Balancer {
	return s.balancers[Key{kinds.Services, namespace, name}]
}

// Node returns the node with the given Kubernetes name, or nil.
func (s *State) Node(name string) *clusterpb.Node {
	for id, n := range s.nodes.byID {
		if s.nodes.names[id] == name {
			return n
		}
	}
	return nil
}

// IsCordoned reports whether the node with the given ID takes no new pods.
func (s *State) IsCordoned(nodeID string) bool { return !lifecycle.Active(s.nodes.byID[nodeID]) }

// Nodes returns all Node objects, ordered by name.
func (s *State) Nodes() (list []*corev1.Node) {
	for id, n := range s.nodes.byID {
		list = append(list, renderNode(n, s.nodes.names[id]))
	}
	slices.SortFunc(list, func(a, b *corev1.Node) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// Pod returns the pod with the given name.
func (s *State) Pod(namespace, name string) (Pod, bool) {
	for _, w := range s.workloads.in(namespace) {
		for p := range w.pods() {
			if p.Name == name && !w.isDeleted(p) {
				found := p.Pod
				found.Format = s.Format
				return found, true
			}
		}
	}
	return Pod{}, false
}

// Pods returns the pods of a namespace, or of all namespaces if namespace is empty.
func (s *State) Pods(namespace string) (list []Pod) {
	selected := []string{namespace}
	if namespace == "" {
		selected = slices.Sorted(maps.Keys(s.workloads.byOwner))
	}
	for _, namespace := range selected {
		for _, w := range s.workloads.in(namespace) {
			for p := range w.pods() {
				if !w.isDeleted(p) {
					list = append(list, p.Pod)
				}
			}
		}
	}
	return list
}
