// Package check reports, without a cluster, how the Kubernetes API would respond to a set of manifests. It applies the
// objects in order to a state in memory, with the same decoding, validation and translation as the API.
package check

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// Finding is the result for one object, or for a document that cannot be parsed.
type Finding struct {
	// Line is the first line of the object's document.
	Line int
	// Object is KIND/NAME, or empty if the document has no kind.
	Object string
	// Errors are the reasons why the object is rejected.
	Errors   []string
	Warnings []string
}

// Cluster contains the objects that were accepted so far, and their services. It implements [translate.State].
type Cluster struct {
	objects  map[string]map[string]kinds.Object       // by namespace, then by RESOURCE/NAME
	services map[string]map[string]*clusterpb.Service // by namespace, then by name
}

// New returns an empty cluster.
func New() *Cluster {
	return &Cluster{objects: make(map[string]map[string]kinds.Object), services: make(map[string]map[string]*clusterpb.Service)}
}

// Objects returns the objects of a namespace.
func (c *Cluster) Objects(namespace string) []kinds.Object {
	return slices.Collect(maps.Values(c.objects[namespace]))
}

// List returns the objects of a resource in all namespaces.
func (c *Cluster) List(resource string) (list []kinds.Object) {
	for _, objects := range c.objects {
		for key, obj := range objects {
			if strings.HasPrefix(key, resource+"/") {
				list = append(list, obj)
			}
		}
	}
	return list
}

// Services returns the services of a namespace.
func (c *Cluster) Services(namespace string) []*clusterpb.Service {
	return slices.Collect(maps.Values(c.services[namespace]))
}

// Tasks returns nil, because the cluster runs nothing.
func (*Cluster) Tasks(string) []*clusterpb.Task { return nil }

// NodeWith returns "", because the cluster has no nodes.
func (*Cluster) NodeWith(_, _ string) string { return "" }

// IsUsed returns false, because the cluster runs nothing.
func (*Cluster) IsUsed(*corev1.PersistentVolumeClaim) bool { return false }

// RootCA returns "", because the cluster has no certificates.
func (*Cluster) RootCA() string { return "" }

// HasRouteOptions returns true, because the cluster has the newest state format.
func (*Cluster) HasRouteOptions() bool { return true }

// OrdersWildcards returns false, because the cluster has no DNS provider.
func (*Cluster) OrdersWildcards() bool { return false }

// Apply checks the objects of a file in UTF-8, and keeps those that are accepted. namespace applies to the objects
// that specify none.
func (c *Cluster) Apply(data []byte, namespace string) (findings []Finding) {
	for _, d := range split(data) {
		f := Finding{Line: d.line, Object: describe(d.json)}
		if d.err != nil {
			f.Errors = []string{d.err.Error()}
		} else if f.Errors, f.Warnings = c.apply(d.json, namespace); d.duplicate != nil {
			f.Warnings = append(f.Warnings, "kubectl sends only the last value of a duplicate key: "+d.duplicate.Error())
		}
		switch {
		case d.err != nil && len(d.whitespace) > 0:
			f.Errors = d.whitespace
		case len(f.Errors) > 0: // the character may also be part of a valid value
			f.Errors = slices.Concat(d.whitespace, f.Errors)
		}
		findings = append(findings, f)
	}
	return findings
}

func describe(content []byte) string {
	var header metav1.PartialObjectMetadata
	// Ignore the error, which is reported when the whole object is decoded. The valid fields are still set.
	_ = json.Unmarshal(content, &header)
	if header.Kind == "" {
		return ""
	}
	return header.Kind + "/" + cmp.Or(header.Name, header.GenerateName)
}

func (c *Cluster) apply(content []byte, namespace string) (errors, warnings []string) {
	obj, unknown, err := kinds.DecodeManifest(content, metav1.FieldValidationWarn)
	if err != nil {
		return []string{err.Error()}, nil
	}
	resource := kinds.Of(obj)
	if resource.ReadOnly {
		return []string{fmt.Sprintf("%s are read-only: the cluster computes them", resource.Plural)}, nil
	}
	if obj.SetNamespace(cmp.Or(obj.GetNamespace(), namespace)); !resource.Namespaced {
		obj.SetNamespace("")
	}
	kinds.Default(obj)
	obj = kinds.Convert(obj, resource.Stored())
	// Every object is checked as a creation, because the manifests may be alternative versions of one object.
	kinds.Prepare(obj, nil)
	invalid := kinds.Validate(obj, nil)
	var result translate.Result
	if len(invalid) == 0 {
		result, invalid = translate.Plan(c, translate.Write{Object: obj, Now: time.Now(), Submitted: content, Late: binding.Matching})
	}
	errors = unknown // unknown fields count as errors, because kubectl requests strict validation
	for _, err := range invalid {
		errors = append(errors, err.Error())
	}
	if len(errors) == 0 {
		if err := cmp.Or(c.Commit(result.Request), c.bindClaims(obj)); err != nil {
			errors = append(errors, err.Error())
		}
	}
	return errors, result.Warnings
}

// bindClaims makes the writes that the API server would make after a write of obj.
func (c *Cluster) bindClaims(obj kinds.Object) error {
	if !translate.AffectsBindings(kinds.Of(obj).Plural) {
		return nil
	}
	for due := translate.Due(c); len(due) > 0; due = translate.Due(c) {
		result, invalid := translate.Plan(c, due[0])
		if len(invalid) > 0 {
			return invalid.ToAggregate()
		}
		if err := c.Commit(result.Request); err != nil {
			return err
		}
	}
	return nil
}

// Commit applies the documents and services of a planned write.
func (c *Cluster) Commit(r *kubepb.WriteDocumentsRequest) error {
	namespace := r.GetStack()
	if c.objects[namespace] == nil {
		c.objects[namespace], c.services[namespace] = make(map[string]kinds.Object), make(map[string]*clusterpb.Service)
	}
	for _, d := range r.GetDelete() {
		delete(c.objects[namespace], d.GetResource()+"/"+d.GetName())
	}
	for _, d := range r.GetPut() {
		resource, _ := kinds.ByPlural(d.GetResource())
		obj, _, err := resource.Decode(d.GetContent(), metav1.FieldValidationIgnore)
		if err != nil {
			return err
		}
		c.objects[namespace][d.GetResource()+"/"+d.GetName()] = obj
	}
	for _, ref := range r.GetRemove() {
		if ref.GetKind() == clusterpb.ObjectRef_KIND_SERVICE {
			delete(c.services[namespace], ref.GetName())
		}
	}
	for _, s := range r.GetObjects().GetServices() {
		c.services[namespace][s.GetSpec().GetName()] = &clusterpb.Service{Spec: s.GetSpec(), PausedToZero: slices.Contains(r.GetPaused(), s.GetSpec().GetName())}
	}
	return nil
}
