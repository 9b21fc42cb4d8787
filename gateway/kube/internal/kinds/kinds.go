// Package kinds lists the Kubernetes resources that muster serves, and decodes, defaults and validates their objects
// as kube-apiserver does. It is independent of the cluster's state.
//
// A write passes through Decode, Default, package ownership, Convert (to the stored version), Prepare and Validate.
package kinds

import (
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Object is a pointer to a k8s.io/api struct that has ObjectMeta.
type Object interface {
	metav1.Object
	runtime.Object
}

// Resource is one version of a served resource. Its slices are shared and must not be modified.
type Resource struct {
	schema.GroupVersionKind
	// Plural is the name in URLs and documents, such as "deployments". Resources with the same name share objects.
	Plural     string
	ShortNames []string
	Categories []string
	Namespaced bool
	// ReadOnly is set if muster computes the objects and users cannot write them.
	ReadOnly bool
	// Subresources are the last elements of paths below an object, such as "status", "scale" or "log".
	Subresources []string

	typ reflect.Type
}

// All returns the served resources in discovery order. The stored version of a resource precedes its other versions.
func All() []Resource { return slices.Clone(table) }

// ByPlural returns the stored version of a resource.
func ByPlural(plural string) (Resource, bool) {
	return find(func(r *Resource) bool { return r.Plural == plural })
}

// ByKind returns the resource for a manifest's apiVersion and kind.
func ByKind(kind schema.GroupVersionKind) (Resource, bool) {
	return find(func(r *Resource) bool { return r.GroupVersionKind == kind })
}

// Of returns the resource of obj's Go type, or the zero Resource if that type is not served.
func Of(obj runtime.Object) Resource {
	typ := reflect.TypeOf(obj).Elem()
	r, _ := find(func(r *Resource) bool { return r.typ == typ })
	return r
}

func find(match func(*Resource) bool) (Resource, bool) {
	for i := range table {
		if match(&table[i]) {
			return table[i], true
		}
	}
	return Resource{}, false
}

// New returns an object that has only its apiVersion and kind.
func (r Resource) New() Object {
	obj, _ := reflect.TypeAssert[Object](reflect.New(r.typ))
	obj.GetObjectKind().SetGroupVersionKind(r.GroupVersionKind)
	return obj
}

// Stored returns r in the API version in which its objects are stored. The result differs from r only for
// autoscaling/v1 and events.k8s.io/v1.
func (r Resource) Stored() Resource {
	stored, _ := ByPlural(r.Plural)
	return stored
}

// Singular returns the singular name in discovery, such as "deployment".
func (r Resource) Singular() string { return strings.ToLower(r.Kind) }

// GroupResource returns the name of r in errors, such as "deployments.apps".
func (r Resource) GroupResource() schema.GroupResource {
	return schema.GroupResource{Group: r.Group, Resource: r.Plural}
}

// Has reports whether r has the subresource.
func (r Resource) Has(subresource string) bool { return slices.Contains(r.Subresources, subresource) }

// Copy returns a deep copy of obj.
func Copy[T Object](obj T) T {
	copied, _ := obj.DeepCopyObject().(T)
	return copied
}
