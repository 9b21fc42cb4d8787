// Package objects indexes the Kubernetes objects of one namespace by type and name.
package objects

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/muster/muster/gateway/kube/internal/kinds"
)

// Set contains the objects of one namespace. The objects are shared and must not be modified.
type Set struct {
	Namespace string
	// RootCA is the content of the ConfigMap kube-root-ca.crt, which is not stored.
	RootCA string
	// NoRouteOptions is set while the cluster cannot store the options of routes, which need state format 4.
	NoRouteOptions bool
	// OrdersWildcards is set if the cluster can order wildcard certificates.
	OrdersWildcards bool
	// AllNamespaces returns the stored objects of a resource in all namespaces.
	AllNamespaces func(resource string) []kinds.Object
	byType        map[reflect.Type]map[string]kinds.Object
}

// New returns a set of the objects.
func New(namespace string, list []kinds.Object) *Set {
	s := &Set{Namespace: namespace, byType: make(map[reflect.Type]map[string]kinds.Object)}
	s.AllNamespaces = func(string) []kinds.Object { return nil }
	for _, obj := range list {
		s.Put(obj)
	}
	return s
}

// Put adds or replaces an object.
func (s *Set) Put(obj kinds.Object) {
	t := reflect.TypeOf(obj)
	if s.byType[t] == nil {
		s.byType[t] = make(map[string]kinds.Object)
	}
	s.byType[t][obj.GetName()] = obj
}

// Delete removes the object that has obj's type and name.
func (s *Set) Delete(obj kinds.Object) { delete(s.byType[reflect.TypeOf(obj)], obj.GetName()) }

// Stored returns the object that has obj's type and name, or nil.
func (s *Set) Stored(obj kinds.Object) kinds.Object {
	return s.byType[reflect.TypeOf(obj)][obj.GetName()]
}

// All returns the objects, ordered by type and name.
func (s *Set) All() (all []kinds.Object) {
	for _, t := range slices.SortedFunc(maps.Keys(s.byType), func(a, b reflect.Type) int { return strings.Compare(a.String(), b.String()) }) {
		for _, name := range slices.Sorted(maps.Keys(s.byType[t])) {
			all = append(all, s.byType[t][name])
		}
	}
	return all
}

// Get returns the object of type T with that name, or nil.
func Get[T kinds.Object](s *Set, name string) T {
	obj, _ := s.byType[reflect.TypeFor[T]()][name].(T)
	return obj
}

// List returns the objects of type T, ordered by name.
func List[T kinds.Object](s *Set) []T { return Select(s, func(T) bool { return true }) }

// Select returns the objects of type T that match, ordered by name.
func Select[T kinds.Object](s *Set, match func(T) bool) (list []T) {
	for _, obj := range s.byType[reflect.TypeFor[T]()] {
		if obj, ok := obj.(T); ok && match(obj) {
			list = append(list, obj)
		}
	}
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(a.GetName(), b.GetName()) })
	return list
}

// Matches reports whether a valid selector matches the labels. A nil selector matches nothing.
func Matches(selector *metav1.LabelSelector, set map[string]string) bool {
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	return err == nil && parsed.Matches(labels.Set(set))
}
