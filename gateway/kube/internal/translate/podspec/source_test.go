package podspec_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/podspec"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const labelsVolume = "downwardAPI: {items: [{path: l, fieldRef: {fieldPath: metadata.labels}}]}"

func withVolume(source, mount string) string {
	return kubetest.Container("volumeMounts: [{name: v, mountPath: /v, "+mount+"}]") + ", volumes: [{name: v, " + source + "}]"
}

func liveFile(t *testing.T, w podspec.Workload, additional ...kinds.Object) *clusterpb.LiveFile {
	t.Helper()
	return accept(t, w, additional...).Files[0].GetSpec().GetLive()
}

func TestSourceDependsOnTheDefinitionButNotOnTheData(t *testing.T) {
	data := kubetest.Object(t, kinds.ConfigMaps, "data: {a: one}")
	data.SetName("blue")
	for _, fields := range []string{
		withVolume("configMap: {name: blue, optional: true}", ""),
		withVolume("configMap: {name: web}", "subPath: blue"),
		kubetest.Container("envFrom: [{configMapRef: {name: blue}}]"),
		kubetest.Container(variable("configMapKeyRef: {name: blue, key: a}")),
		kubetest.Container("env: [{name: A, value: blue}, {name: A, valueFrom: {secretKeyRef: {name: a, key: a, optional: true}}}]"),
	} {
		source := liveFile(t, workload(t, fields)).GetSource()
		kubetest.Equal(t, fields, liveFile(t, workload(t, fields+", hostname: other"), data).GetSource(), source)
		if liveFile(t, workload(t, strings.ReplaceAll(fields, "blue", "green"))).GetSource() == source {
			t.Errorf("%s: old pods would get the content of green", fields)
		}
	}
}

func TestOnlyABarePodFollowsTheLabelsOfItsManifest(t *testing.T) {
	for resource, follows := range map[string]bool{kinds.Pods: true, kinds.StatefulSets: false} {
		w := workload(t, withVolume(labelsVolume, ""))
		w.Resource = resource
		before := liveFile(t, w).GetSource()
		w.Labels["version"] = "2"
		kubetest.Equal(t, resource, liveFile(t, w).GetSource() == before, follows)
	}
}

func TestFieldsThatTheNodeCompletes(t *testing.T) {
	const cpus = "{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}"
	for _, c := range (cases{
		{withVolume(labelsVolume, ""), `fields {name: "l" kind: KIND_LABELS}`},
		{withVolume(labelsVolume, "subPath: l"), `at_start: true fields {name: "." kind: KIND_LABELS}`},
		{kubetest.Container("env: [" + cpus + "]"), `at_start: true fields {name: "A" kind: KIND_NODE_CPU divisor: 1000000000}`},
		{kubetest.Container("env: [" + cpus + "], resources: {limits: {cpu: 1}}"), "at_start: true"},
		{kubetest.Container("env: [" + cpus + ", {name: A, valueFrom: {configMapKeyRef: {name: web, key: a}}}]"), "at_start: true"},
	}) {
		live := liveFile(t, workload(t, c.fields))
		live.Source = ""
		kubetest.EqualProto(t, c.fields, live, c.want)
	}
}
