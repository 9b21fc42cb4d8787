package podspec_test

import (
	"cmp"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/podspec"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// variable returns the field "env" with the variable A.
func variable(source string) string { return "env: [{name: A, valueFrom: {" + source + "}}]" }

// environment returns the reason why a pod is blocked. If there is none, it returns the variables of the spec, followed
// by the kind and the content of the environment file.
func environment(p podspec.Pod) string {
	words := pod.Main(p.Task).GetEnv()
	for _, f := range p.Files {
		words = append(words, kindOf(f), strings.ReplaceAll(string(f.GetContent()), "\x00", " "))
	}
	return cmp.Or(p.Blocked, strings.TrimSpace(strings.Join(words, " ")))
}

func kindOf(f *clusterpb.DeclaredFile) string {
	return strings.ToLower(strings.TrimPrefix(f.GetSpec().GetKind().String(), "FILE_KIND_"))
}

func TestVariables(t *testing.T) {
	for _, c := range (cases{
		{"env: [{name: A, value: '{b}'}, {name: B, value: '{{b'}]", `A={b} B={{"{"}}{{"{"}}b`},
		{"envFrom: [{prefix: P_, configMapRef: {name: web}}]", "config P_a=one P_b=two"},
		{"envFrom: [{secretRef: {name: none, optional: true}}]", "secret"},
		{"envFrom: [{configMapRef: {name: none}}, {secretRef: {name: none}}]", `configmap "none" not found`},
		{"env: [{name: A}, {name: AB}, {name: A, valueFrom: {secretKeyRef: {name: web, key: key}}}]", "AB= secret A=hidden"},
		{variable("secretKeyRef: {name: web, key: none}"), `secret "web" has no key "none"`},
		{variable("secretKeyRef: {name: web, key: nul}"), "the value of the environment variable A contains a NUL byte"},
		{variable("configMapKeyRef: {name: web, key: bin, optional: true}"), "config"},
		{variable("resourceFieldRef: {resource: requests.cpu}"), "config A=0"},
		{variable("resourceFieldRef: {resource: limits.cpu}") + ", resources: {requests: {cpu: 1}, limits: {cpu: 1001m}}", "config A=2"},
		{variable("resourceFieldRef: {resource: requests.cpu, divisor: 1m}") + ", resources: {requests: {cpu: 1}, limits: {cpu: 2}}", "config A=1000"},
	}) {
		kubetest.Equal(t, c.fields, environment(accept(t, workload(t, kubetest.Container(c.fields)))), c.want)
	}
}

func TestMissingOptionalSourceKeepsTheEarlierValue(t *testing.T) {
	const missing = "{name: A, valueFrom: {configMapKeyRef: {name: none, key: a, optional: true}}}"
	for _, c := range (cases{
		{"{name: A, value: default}", "config A=default"},
		{"{name: A, value: default}, " + missing, "config A=default"},
		{"{name: B, value: b}, {name: A, value: '$(B) $$(B)'}", "B=b config A=b $(B)"},
		{"{name: A, valueFrom: {configMapKeyRef: {name: web, key: a}}}", "config A=one"},
		{"{name: A, valueFrom: {fieldRef: {fieldPath: status.podIP}}}", "config A={{.Task.IP}}"},
	}) {
		p := accept(t, workload(t, kubetest.Container("env: ["+c.fields+", "+missing+"]")))
		kubetest.Equal(t, c.fields, environment(p), c.want)
		kubetest.Equal(t, "template", p.Files[0].GetSpec().GetTemplate(), strings.Contains(c.want, "{{"))
	}
}

func TestDownwardAPI(t *testing.T) {
	for _, tt := range []struct{ resource, fields, path, want string }{
		{kinds.StatefulSets, "", "metadata.name", "A=web-{{.Task.Ordinal}}"},
		{kinds.StatefulSets, "", "metadata.uid", "A={{.Task.ID}}"},
		{kinds.StatefulSets, "", "metadata.labels['index']", "A={{.Task.Ordinal}}"},
		{kinds.Pods, "", "metadata.name", "config A=web"},
		{kinds.Pods, "", "metadata.uid", "config A=uid"},
		{kinds.Pods, "", "metadata.namespace", "config A=shop"},
		{kinds.Pods, "", "metadata.labels['none']", "config A="},
		{kinds.Pods, "", "metadata.annotations['note']", "config A={{a"},
		{kinds.Pods, "", "spec.serviceAccountName", "config A=default"},
		{kinds.Pods, "", "spec.nodeName", "A={{.Node.Hostname}}"},
		{kinds.Pods, "", "status.hostIP", "A={{.Node.IP}}"},
		{kinds.Pods, "", "status.podIP", "A={{.Task.IP}}"},
		{kinds.Pods, "hostNetwork: true", "status.podIP", "A={{.Node.IP}}"},
	} {
		w := workload(t, kubetest.Container(variable(`fieldRef: {fieldPath: "`+tt.path+`"}`))+", "+tt.fields)
		w.Resource = tt.resource
		kubetest.Equal(t, tt.resource+" "+tt.path, environment(accept(t, w)), tt.want)
	}
}

func TestCompletionIndex(t *testing.T) {
	const index = "JOB_COMPLETION_INDEX={{.Task.Ordinal}}"
	for _, c := range (cases{
		{"", index},
		{"env: [{name: JOB_COMPLETION_INDEX, value: own}]", "JOB_COMPLETION_INDEX=own"},
		{variable(`fieldRef: {fieldPath: "metadata.annotations['batch.kubernetes.io/job-completion-index']"}`), index + " A={{.Task.Ordinal}}"},
	}) {
		w := workload(t, kubetest.Container(c.fields))
		w.Labels[batchv1.JobCompletionIndexAnnotation] = names.Ordinal
		kubetest.Equal(t, c.fields, environment(accept(t, w)), c.want)
	}
}

func TestExistingFileKeepsItsContentWithoutItsSource(t *testing.T) {
	w := workload(t, kubetest.Container("envFrom: [{secretRef: {name: none}}]"))
	for live, want := range map[string]int{"": 1, "envFrom: [{configMapRef: {name: web}}]": 1, "envFrom: [{secretRef: {name: web}}]": 0} {
		w.Live = task(t, kubetest.Container(live))
		kubetest.Equal(t, "written files after "+live, len(accept(t, w).Files), want)
	}
}
