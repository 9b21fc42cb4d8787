package cache

import (
	"cmp"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"

	"github.com/muster/muster/gateway/kube/internal/kinds"
)

// Query selects objects of one resource.
type Query struct {
	// OmitsProvided excludes the objects that exist without a document.
	OmitsProvided bool

	resource string
	// namespace is empty for all namespaces.
	namespace string
	labels    labels.Selector
	fields    fields.Requirements
	// fieldNames are the names of Entry.fields.
	fieldNames []string
}

const (
	nameField      = "metadata.name"
	namespaceField = "metadata.namespace"
)

// NewQuery returns a query for the objects in a namespace, or in all namespaces if it is empty. Either selector may
// be nil. The error is a BadRequest status for a field that cannot be selected.
func NewQuery(r kinds.Resource, namespace string, byLabel labels.Selector, byField fields.Selector) (Query, error) {
	q := Query{resource: r.Plural, namespace: namespace, labels: byLabel}
	for _, f := range selectableFields(r.New()) {
		q.fieldNames = append(q.fieldNames, f.name)
	}
	if byField != nil {
		q.fields = byField.Requirements()
	}
	for _, f := range q.fields {
		if f.Field != nameField && f.Field != namespaceField && !slices.Contains(q.fieldNames, f.Field) {
			return Query{}, apierrors.NewBadRequest("field label not supported: " + f.Field)
		}
	}
	return q, nil
}

// Filtered reports whether the query has a selector.
func (q Query) Filtered() bool { return len(q.fields) > 0 || q.labels != nil && !q.labels.Empty() }

// covers reports whether e's namespace and name match the query. If not, no version of the object can match.
func (q Query) covers(e *Entry) bool {
	namespace, name := e.Name()
	return (q.namespace == "" || q.namespace == namespace) && !slices.ContainsFunc(q.fields, func(f fields.Requirement) bool {
		return f.Field == nameField && violates(f, name) || f.Field == namespaceField && violates(f, namespace)
	})
}

// matches reports whether the query selects e, which may be nil.
func (q Query) matches(e *Entry) bool {
	if e == nil || !q.covers(e) || q.labels != nil && !q.labels.Matches(e.labels) {
		return false
	}
	if q.OmitsProvided && e.IsProvided {
		return false
	}
	return !slices.ContainsFunc(q.fields, func(f fields.Requirement) bool {
		i := slices.Index(q.fieldNames, f.Field)
		return i >= 0 && violates(f, e.fields[i])
	})
}

func violates(f fields.Requirement, value string) bool {
	return (value == f.Value) == (f.Operator == selection.NotEquals)
}

type selectableField struct{ name, value string }

func fieldValues(obj kinds.Object) []string {
	selectable := selectableFields(obj)
	values := make([]string, len(selectable))
	for i, f := range selectable {
		values[i] = f.value
	}
	return values
}

// selectableFields returns the fields that kube-apiserver offers to field selectors, other than those of metadata.
func selectableFields(obj kinds.Object) []selectableField {
	switch o := obj.(type) {
	case *corev1.Pod:
		return []selectableField{
			{"spec.nodeName", o.Spec.NodeName},
			{"spec.restartPolicy", string(o.Spec.RestartPolicy)},
			{"spec.schedulerName", o.Spec.SchedulerName},
			{"spec.serviceAccountName", cmp.Or(o.Spec.ServiceAccountName, "default")},
			{"spec.hostNetwork", strconv.FormatBool(o.Spec.HostNetwork)},
			{"status.phase", string(o.Status.Phase)},
			{"status.podIP", o.Status.PodIP},
			{"status.nominatedNodeName", o.Status.NominatedNodeName},
		}
	case *corev1.Event:
		return []selectableField{
			{"involvedObject.kind", o.InvolvedObject.Kind},
			{"involvedObject.namespace", o.InvolvedObject.Namespace},
			{"involvedObject.name", o.InvolvedObject.Name},
			{"involvedObject.uid", string(o.InvolvedObject.UID)},
			{"involvedObject.apiVersion", o.InvolvedObject.APIVersion},
			{"involvedObject.resourceVersion", o.InvolvedObject.ResourceVersion},
			{"involvedObject.fieldPath", o.InvolvedObject.FieldPath},
			{"reason", o.Reason},
			{"reportingComponent", o.ReportingController},
			{"source", cmp.Or(o.Source.Component, o.ReportingController)},
			{"type", o.Type},
		}
	case *corev1.Secret:
		return []selectableField{{"type", string(o.Type)}}
	case *corev1.Service:
		return []selectableField{{"spec.clusterIP", o.Spec.ClusterIP}, {"spec.type", string(o.Spec.Type)}}
	case *corev1.Namespace:
		return []selectableField{{"status.phase", string(o.Status.Phase)}}
	case *corev1.Node:
		return []selectableField{{"spec.unschedulable", strconv.FormatBool(o.Spec.Unschedulable)}}
	case *appsv1.ReplicaSet:
		return []selectableField{{"status.replicas", strconv.Itoa(int(o.Status.Replicas))}}
	case *batchv1.Job:
		return []selectableField{{"status.successful", strconv.Itoa(int(o.Status.Succeeded))}}
	}
	return nil
}
