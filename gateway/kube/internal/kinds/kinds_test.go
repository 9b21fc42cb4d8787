package kinds

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/randfill"
)

// TestKubeDifferential in integration/nightly/kubernetes compares defaults and error messages with a real kube-apiserver.

// write takes a manifest through the steps of a write.
func write(t *testing.T, manifest string, old Object) (Object, string) {
	t.Helper()
	obj, _, err := DecodeManifest([]byte(manifest), metav1.FieldValidationStrict)
	if err != nil {
		t.Fatal(err)
	}
	obj.SetNamespace("default")
	Default(obj)
	obj = Convert(obj, Of(obj).Stored())
	Prepare(obj, old)
	if errs := Validate(obj, old); len(errs) > 0 {
		return obj, errs.ToAggregate().Error()
	}
	return obj, ""
}

func TestDecode(t *testing.T) {
	raw, _ := (&corev1.ConfigMap{Data: map[string]string{"a": "b"}}).Marshal()
	envelope, _ := (&runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, Raw: raw}).Marshal()
	configMaps, _ := ByPlural(ConfigMaps)
	for _, c := range []struct{ body, validation, want string }{
		{`{"data": {"a": "b"}}`, "Strict", "map[a:b] []"},
		{"kind: ConfigMap\ndata:\n  a: b", "Strict", "map[a:b] []"},
		{protobufMagic + string(envelope), "Strict", "map[a:b] []"},
		{`{"Data": {}}`, "", `map[] [unknown field "Data"]`},
		{`{"Data": {}}`, "Ignore", "map[] []"},
		{`{"Data": {}}`, "Strict", `ConfigMap in version "v1" cannot be handled as a ConfigMap: strict decoding error: unknown field "Data"`},
		{"data:\n  a: x\n  a: b", "Warn", `key "a" already set`},
		{"data: [", "", "did not find expected"},
		{`{"kind": "Secret"}`, "", `Secret in version "v1" cannot be handled as a ConfigMap`},
		{`{"apiVersion": "apps/v1"}`, "", "does not match the expected API version (v1)"},
		{protobufMagic + "\xff", "", "cannot be handled as a ConfigMap"},
	} {
		obj, warnings, err := configMaps.Decode([]byte(c.body), c.validation)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(obj.(*corev1.ConfigMap).Data, warnings)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q with %q: got %s, want %s", c.body, c.validation, got, c.want)
		}
	}
}

func TestHugeExponentsAreRejectedOnlyInQuantities(t *testing.T) {
	const pod = `{"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"image": "12e45678", "resources": {"limits": {"cpu": %s}}}]}}`
	for quantity, valid := range map[string]bool{
		`"1e3"`: true, `1e3`: true, `"1e999999999"`: false, `"1e-999999999"`: false, `" 1e-999999999 "`: false, `1e-999999999`: false,
	} {
		if _, _, err := DecodeManifest(fmt.Appendf(nil, pod, quantity), ""); (err == nil) != valid {
			t.Errorf("%s: got %v", quantity, err)
		}
	}
	const placeholder = "123456789123"
	container := corev1.Container{Image: "12e45678"}
	container.Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(placeholder)}
	raw, errPod := (&corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container}}}).Marshal()
	envelope, err := (&runtime.Unknown{Raw: raw}).Marshal()
	if errPod != nil || err != nil {
		t.Fatal(errPod, err)
	}
	for quantity, want := range map[string]error{placeholder: nil, "1e-999999999": errExponent} {
		body := protobufMagic + strings.Replace(string(envelope), placeholder, quantity, 1)
		if _, err := Unmarshal([]byte(body), new(corev1.Pod)); !errors.Is(err, want) {
			t.Errorf("%s in protobuf: got %v, want %v", quantity, err, want)
		}
	}
}

func TestManifestNeedsAHeader(t *testing.T) {
	for manifest, want := range map[string]string{"kind: Pod": "must have an apiVersion", "apiVersion: v1": "and a kind", "kind: [": "yaml"} {
		if _, _, err := DecodeManifest([]byte(manifest), ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", manifest, err, want)
		}
	}
}

func TestUnserved(t *testing.T) {
	for input, want := range map[string]string{
		"apiextensions.k8s.io/v1 CustomResourceDefinition":              "no custom resources",
		"admissionregistration.k8s.io/v1 mutatingwebhookconfigurations": "no admission webhooks",
		"serving.knative.dev/v1 Service":                                "is a custom resource",
		"extensions/v1beta1 Deployment":                                 "use kind Deployment with apiVersion apps/v1",
		"v2 persistentvolumes":                                          "use kind PersistentVolume with apiVersion v1",
		"apiregistration.k8s.io/v1 APIService":                          "extension API servers",
		"gateway.networking.k8s.io/v1 Gateway":                          "is a custom resource",
		"node.k8s.io/v1 RuntimeClass":                                   "not among the Kubernetes resources",
		"v1 ReplicationController":                                      "use a Deployment",
		"v1 replicationcontrollers":                                     "use a Deployment",
		"v1 LimitRange":                                                 "not among the Kubernetes resources",
	} {
		apiVersion, name, _ := strings.Cut(input, " ")
		version, _ := schema.ParseGroupVersion(apiVersion)
		if got := Unserved(version, name); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", input, got, want)
		}
	}
}

func TestGenerationCountsChangesOfTheSpec(t *testing.T) {
	const manifest = `---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: a, labels: {l: %s}}, status: {replicas: 9}, spec: {replicas: %d,
 selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}}}`
	var old Object
	for i, step := range []struct {
		label                string
		replicas, generation int64
	}{{"a", 1, 1}, {"b", 1, 1}, {"b", 2, 2}} {
		obj, problem := write(t, fmt.Sprintf(manifest, step.label, step.replicas), old)
		if problem != "" || obj.GetGeneration() != step.generation || obj.(*appsv1.Deployment).Status.Replicas != 0 {
			t.Fatalf("step %d: %s %+v", i, problem, obj)
		}
		if old != nil && old.GetUID() != obj.GetUID() {
			t.Errorf("step %d changed the UID", i)
		}
		old = obj
	}
}

func TestUpdates(t *testing.T) {
	const (
		pod     = "kind: Pod\nspec: {containers: [{name: a, %s}]}"
		claim   = "kind: PersistentVolumeClaim\nspec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: %s}}}"
		service = "kind: Service\nspec: {ports: [{port: 80}], %s}"
	)
	for _, c := range []struct{ manifest, from, to, want string }{
		{pod, "image: a", "image: b", ""},
		{pod, "image: a", "image: a, args: [a]", "spec: Forbidden: pod updates may not change"},
		{claim, "1Gi", "2Gi", ""},
		{claim, "2Gi", "1Gi", "spec.resources.requests.storage: Forbidden"},
		{service, "clusterIP: 10.0.0.1", "type: NodePort", ""},
		{service, "clusterIP: 10.0.0.1", "clusterIP: None", "spec.clusterIPs[0]: Invalid value"},
		{service, "type: LoadBalancer", "type: ExternalName, externalName: a.example", ""},
		{"kind: Secret\n%s", "immutable: true", "immutable: false", "immutable: Forbidden"},
		{"kind: ConfigMap\ndata: {a: %s}", "a", strings.Repeat("a", 1<<20+1), "[]: Too long"},
	} {
		const header = "apiVersion: v1\nmetadata: {name: a}\n"
		old, problem := write(t, header+fmt.Sprintf(c.manifest, c.from), nil)
		if problem != "" {
			t.Fatal(problem)
		}
		if _, got := write(t, header+fmt.Sprintf(c.manifest, c.to), old); !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s to %.40s: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestAutoscalerKeepsNewerFieldsInV1(t *testing.T) {
	stored, problem := write(t, `
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: a}
spec:
  scaleTargetRef: {kind: Deployment, name: a}
  maxReplicas: 3
  behavior: {scaleDown: {stabilizationWindowSeconds: 5}}
  metrics:
  - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 70}}}
  - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 60}}}`, nil)
	v1 := Convert(stored, Of(&autoscalingv1.HorizontalPodAutoscaler{})).(*autoscalingv1.HorizontalPodAutoscaler)
	if problem != "" || *v1.Spec.TargetCPUUtilizationPercentage != 60 {
		t.Fatalf("%s %+v", problem, v1)
	}
	if back := Convert(v1, Of(stored)); !equality.Semantic.DeepEqual(back, stored) {
		t.Errorf("got %+v, want %+v", back, stored)
	}
}

// TestRandomObjects checks that no combination of set and unset fields causes a panic, that Default is idempotent, and
// that Prepare and Validate do not modify the objects that they only read.
func TestRandomObjects(t *testing.T) {
	words := []string{"", "", "a", "RollingUpdate", "ClientIP", "None", "Resource", "Prefix", "NodePort", "ExternalName", "TZ=", "50%"}
	for seed := range int64(20) {
		filler := randfill.NewWithSeed(seed).NilChance(0.4).NumElements(0, 2).Funcs(
			func(s *string, c randfill.Continue) { *s = words[c.Intn(len(words))] },
			func(s *corev1.ServiceAffinity, c randfill.Continue) {
				*s = corev1.ServiceAffinity(words[c.Intn(len(words))])
			},
			func(s *appsv1.DaemonSetUpdateStrategyType, _ randfill.Continue) { *s = "" },
			func(q *resource.Quantity, c randfill.Continue) {
				*q = *resource.NewQuantity(c.Int63n(9)-2, resource.DecimalSI)
			},
		)
		for _, r := range All() {
			if r.ReadOnly {
				continue
			}
			var old Object
			for range 2 {
				obj, oldBefore := r.New(), old
				if old != nil {
					oldBefore = Copy(old)
				}
				filler.Fill(obj)
				Default(obj)
				again := Copy(obj)
				if Default(again); !equality.Semantic.DeepEqual(obj, again) {
					t.Fatalf("seed %d: Default of a %s is not idempotent", seed, r.Kind)
				}
				obj = Convert(obj, r.Stored())
				Prepare(obj, old)
				before := Copy(obj)
				if Validate(obj, old); !equality.Semantic.DeepEqual(obj, before) || !equality.Semantic.DeepEqual(old, oldBefore) {
					t.Fatalf("seed %d: a %s was modified", seed, r.Kind)
				}
				old = obj
			}
		}
	}
}
