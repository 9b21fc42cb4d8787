// Package ownership maintains metadata.managedFields and implements server-side apply.
package ownership

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"sigs.k8s.io/structured-merge-diff/v7/fieldpath"
	"sigs.k8s.io/yaml"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kinds/openapi"
)

//nolint:gochecknoglobals // derived from the Go types alone, on the first write
var typeConverter = sync.OnceValues(func() (managedfields.TypeConverter, error) {
	return managedfields.NewTypeConverter(openapi.Models(), false)
})

// Update records in obj.metadata.managedFields that manager owns the fields in which obj differs from live. It serves
// create, replace and the three patch types. Call it after kinds.Default and before kinds.Prepare.
//
// live is nil on creation; otherwise it has the version of obj. subresource is empty or "scale"; obj is the parent
// object in both cases. As in kube-apiserver, the previous owners are kept if the two objects cannot be compared.
func Update(live, obj kinds.Object, manager, subresource string) {
	r := kinds.Of(obj)
	live = liveCopy(r, live)
	obj.GetObjectKind().SetGroupVersionKind(r.GroupVersionKind)
	fields, err := fieldManager(r, subresource)
	if err == nil {
		_, err = fields.Update(live, obj, manager)
	}
	if err != nil {
		obj.SetManagedFields(live.GetManagedFields())
	}
}

// Apply merges an apply configuration in YAML or JSON into live, and returns a new object of r with defaults and
// managedFields. live is nil if the object does not exist; otherwise it is an object of r.
//
// The error is an API status: Conflict if another manager owns a changed field and force is not set, or BadRequest.
func Apply(r kinds.Resource, live kinds.Object, patch []byte, manager string, force bool) (kinds.Object, error) {
	var config unstructured.Unstructured
	data, err := yaml.YAMLToJSON(patch)
	if err == nil {
		err = cmp.Or(kinds.CheckExponents(data, r.New()), utiljson.Unmarshal(data, &config.Object))
	}
	if err != nil {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("error decoding YAML: %v", err))
	}
	fields, err := fieldManager(r, "")
	if err != nil {
		return nil, apierrors.NewInternalError(err)
	}
	merged, err := fields.Apply(liveCopy(r, live), &config, manager, force)
	if _, isStatus := errors.AsType[*apierrors.StatusError](err); isStatus {
		return nil, err
	} else if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	return typed(merged)
}

// liveCopy returns an object that the field manager may modify.
func liveCopy(r kinds.Resource, live kinds.Object) kinds.Object {
	if live == nil {
		return r.New()
	}
	live = kinds.Copy(live)
	live.GetObjectKind().SetGroupVersionKind(r.GroupVersionKind)
	return live
}

func fieldManager(r kinds.Resource, subresource string) (*managedfields.FieldManager, error) {
	types, err := typeConverter()
	if err != nil {
		return nil, err
	}
	// muster computes the status, so no client owns a part of it.
	ignored := fieldpath.NewExcludeFilterSetMap(map[fieldpath.APIVersion]*fieldpath.Set{
		fieldpath.APIVersion(r.GroupVersion().String()): fieldpath.NewSet(fieldpath.MakePathOrDie("status")),
	})
	return managedfields.NewDefaultFieldManager(types, scheme{}, scheme{}, scheme{}, r.GroupVersionKind, r.GroupVersion(), subresource, ignored)
}

// scheme adapts package kinds to the field manager. The embedded interface supplies the methods that the field manager
// never calls.
type scheme struct{ runtime.ObjectConvertor }

func (scheme) New(kind schema.GroupVersionKind) (runtime.Object, error) {
	r, err := resource(kind)
	if err != nil {
		return nil, err
	}
	return r.New(), nil
}

func (scheme) Default(in runtime.Object) {
	if obj, ok := in.(kinds.Object); ok {
		kinds.Default(obj)
	}
}

func (scheme) ConvertToVersion(in runtime.Object, target runtime.GroupVersioner) (runtime.Object, error) {
	kind, _ := target.KindForGroupVersionKinds([]schema.GroupVersionKind{in.GetObjectKind().GroupVersionKind()})
	r, err := resource(kind)
	if err != nil {
		return nil, err
	}
	obj, err := typed(in)
	if err != nil {
		return nil, err
	}
	return kinds.Convert(obj, r), nil
}

// typed converts an unstructured object to its Go type, and returns other objects unchanged.
func typed(in runtime.Object) (kinds.Object, error) {
	r, err := resource(in.GetObjectKind().GroupVersionKind())
	if err != nil {
		return nil, err
	}
	obj := r.New()
	switch o := in.(type) {
	case *unstructured.Unstructured:
		err = runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, obj)
	case kinds.Object:
		obj = o
	}
	return obj, err
}

// resource returns the resource of a kind. For an unknown version, it returns a "not registered" error. On that error,
// the field manager drops the field owners that used the version.
func resource(kind schema.GroupVersionKind) (kinds.Resource, error) {
	r, ok := kinds.ByKind(kind)
	if !ok {
		return r, runtime.NewNotRegisteredErrForKind("muster", kind)
	}
	return r, nil
}
