package ownership

import (
	"fmt"
	"testing"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func TestManagersShareAListByItsKeys(t *testing.T) {
	services, _ := kinds.ByPlural(kinds.Services)
	var live kinds.Object
	for i, step := range []struct {
		manager, spec string
		force         bool
		want          string
	}{
		{"one", "{selector: {a: b}, ports: [{port: 53, name: tcp}]}", false, "[tcp]"},
		{"two", "{ports: [{port: 53, protocol: UDP, name: udp}]}", false, "[tcp udp]"},
		{"two", "{ports: [{port: 53, protocol: TCP, name: other}]}", false, "Conflict"},
		{"two", "{selector: {c: d}}", false, "Conflict"}, // a selector is atomic
		{"two", "{unknown: 1}", false, "BadRequest"},
		{"two", "{ports: [{port: 53, name: other}]}", true, "[other]"},
	} {
		obj, err := Apply(services, live, []byte("apiVersion: v1\nkind: Service\nmetadata: {name: a}\nspec: "+step.spec), step.manager, step.force)
		got := string(apierrors.ReasonForError(err))
		if err == nil {
			var names []string
			for _, port := range obj.(*corev1.Service).Spec.Ports {
				names = append(names, port.Name)
			}
			live, got = obj, fmt.Sprint(names)
		}
		if got != step.want {
			t.Fatalf("step %d: got %s (%v), want %s", i, got, err, step.want)
		}
	}
}

func TestUpdateInAnotherVersionTakesOwnership(t *testing.T) {
	const manifest = "apiVersion: autoscaling/v2\nkind: HorizontalPodAutoscaler\nmetadata: {name: a}\nspec: {maxReplicas: 3}"
	v2, _ := kinds.ByPlural(kinds.HorizontalPodAutoscalers)
	created, err := Apply(v2, nil, []byte(manifest), "one", false)
	if err != nil {
		t.Fatal(err)
	}
	live := kinds.Convert(created, kinds.Of(&autoscalingv1.HorizontalPodAutoscaler{})).(*autoscalingv1.HorizontalPodAutoscaler)
	edited := kinds.Copy(live)
	edited.Spec.MaxReplicas = 4
	Update(live, edited, "two", "")
	if _, err := Apply(v2, kinds.Convert(edited, v2), []byte(manifest), "one", false); !apierrors.IsConflict(err) {
		t.Errorf("got %v, want a conflict", err)
	}
}

func TestEveryWritableKindRecordsItsCreator(t *testing.T) {
	for _, r := range kinds.All() {
		if r.ReadOnly {
			continue
		}
		obj := r.New()
		obj.SetLabels(map[string]string{"a": "b"})
		kinds.Default(obj)
		if Update(nil, obj, "one", ""); len(obj.GetManagedFields()) != 1 {
			t.Errorf("%s has the owners %v", r.Kind, obj.GetManagedFields())
		}
	}
}

func TestOwnerWithAnUnservedVersionIsDropped(t *testing.T) {
	live := kubetest.Object(t, kinds.HorizontalPodAutoscalers, `metadata: {managedFields: [
  {manager: old, operation: Update, apiVersion: autoscaling/v2beta2, fieldsType: FieldsV1, fieldsV1: {'f:spec': {'f:maxReplicas': {}}}}]}`)
	obj, err := Apply(kinds.Of(live), live, []byte(kubetest.Manifest(t, kinds.HorizontalPodAutoscalers, "spec: {maxReplicas: 9}")), "new", false)
	kubetest.Must(t, err)
	kubetest.Match(t, "owners", obj, "metadata: {managedFields: [{manager: new}]}")
}
