package validation_test

import (
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

// checkUpdates applies each case as a patch to an object that has the stored fields. All fields are relative to path.
func checkUpdates(t *testing.T, resource, path, stored string, list cases) {
	t.Helper()
	old := kubetest.Object(t, resource, kubetest.Nest(path, stored))
	for _, c := range append(list, cases{{"", ""}}...) { // an update without a change is always valid
		obj := kubetest.Object(t, resource, kubetest.Nest(path, stored), kubetest.Nest(path, c.fields))
		kubetest.Findings(t, resource+" "+stored+" to "+c.fields, path, kinds.Validate(obj, old), nil, c.want)
	}
}

func TestMetadataUpdates(t *testing.T) {
	const deleted = "deletionTimestamp: '2026-01-01T00:00:00Z'"
	checkUpdates(t, kinds.ConfigMaps, "metadata", "uid: a", cases{
		{"labels: {a: b}, finalizers: [a.test/a]", ""},
		{"labels: {a: b c}", "labels Invalid"},
		{"name: other, uid: b, " + deleted, "name Invalid, uid Invalid, deletionTimestamp Invalid"},
	})
	checkUpdates(t, kinds.ConfigMaps, "metadata", deleted+", finalizers: [a.test/a]", cases{{"finalizers: []", ""}, {"finalizers: [a.test/b]", "finalizers Forbidden"}})
}

func TestDataUpdates(t *testing.T) {
	for _, resource := range []string{kinds.ConfigMaps, kinds.Secrets} {
		checkUpdates(t, resource, "", "immutable: false", cases{{"data: {a: eA==}, immutable: true", ""}})
		checkUpdates(t, resource, "", "immutable: true", cases{{"data: {a: eA==}", "data Forbidden"}, {"immutable: null", "immutable Forbidden"}})
	}
	checkUpdates(t, kinds.ConfigMaps, "", "immutable: true", cases{{"binaryData: {a: eA==}", "binaryData Forbidden"}})
	checkUpdates(t, kinds.Secrets, "", "", cases{{"type: other", "type Invalid"}})
}

func TestPodUpdates(t *testing.T) {
	checkUpdates(t, kinds.Pods, "spec", "", cases{{"activeDeadlineSeconds: 9", ""}, {"hostname: a", "Forbidden"}})
	checkUpdates(t, kinds.Pods, "spec", "initContainers: [{name: a, image: 'a:1'}], activeDeadlineSeconds: 9, tolerations: [{key: a}], nodeName: a", cases{
		{"initContainers: [{name: a, image: 'a:2'}], containers: [{name: app, image: 'b:1'}]", ""},
		{"initContainers: []", "containers Forbidden"},
		{"containers: [{name: b, image: b}, {name: c, image: c}]", "containers Forbidden"},
		{"activeDeadlineSeconds: 8, tolerations: [{key: b}, {key: a}]", ""},
		{"activeDeadlineSeconds: 10", "activeDeadlineSeconds Invalid"},
		{"activeDeadlineSeconds: null", "activeDeadlineSeconds Invalid"},
		{"tolerations: [{key: b}]", "tolerations Forbidden"},
		{"nodeName: null", ""},
		{"nodeName: b", "Forbidden"},
	})
}

func TestWorkloadUpdates(t *testing.T) {
	const selector, template = "selector: {matchExpressions: [{key: app, operator: Exists}]}", "template: {spec: {hostname: a}}"
	checkUpdates(t, kinds.Deployments, "spec", "", cases{{template, ""}, {selector, "selector Invalid"}})
	checkUpdates(t, kinds.DaemonSets, "spec", "", cases{{template, ""}, {selector, "selector Invalid"}})
	checkUpdates(t, kinds.StatefulSets, "spec", "", cases{
		{template + ", replicas: 3, minReadySeconds: 1", ""},
		{selector, "Forbidden"},
		{"serviceName: a", "Forbidden"},
		{"podManagementPolicy: Parallel", "Forbidden"},
		{"volumeClaimTemplates: [{metadata: {name: a}, spec: {" + kubetest.ClaimSpec + "}}]", "Forbidden"},
	})
	const job = "completions: 1, manualSelector: true, selector: {matchLabels: {app: a}}, template: {metadata: {labels: {app: a}}}"
	const moved = "template: {metadata: {labels: {b: c}}, spec: {nodeSelector: {a: b}, tolerations: [{key: a}]}}"
	checkUpdates(t, kinds.Jobs, "spec", job, cases{
		{"parallelism: 2, suspend: true, backoffLimit: 1", ""},
		{moved, "template Invalid"},
		{"completions: 2, " + selector, "completions Invalid, selector Invalid"},
		{"completionMode: Indexed, backoffLimitPerIndex: 1", "completionMode Invalid, backoffLimitPerIndex Invalid"},
		{"podFailurePolicy: {}, successPolicy: {}", "podFailurePolicy Invalid, successPolicy Invalid"},
	})
	checkUpdates(t, kinds.Jobs, "spec", job+", suspend: true", cases{{moved, ""}, {template, "template Invalid"}})
}

func TestStorageUpdates(t *testing.T) {
	checkUpdates(t, kinds.PersistentVolumeClaims, "spec", "", cases{
		{"volumeName: a, storageClassName: a, resources: {requests: {storage: 2Gi}}", ""},
		{"resources: {requests: {storage: 1G}}", "resources.requests.storage Forbidden"},
		{"accessModes: [ReadWriteMany]", "Forbidden"},
	})
	checkUpdates(t, kinds.PersistentVolumeClaims, "spec", "volumeName: a, storageClassName: a", cases{
		{"volumeName: null, storageClassName: null", ""},
		{"volumeName: b", "Forbidden"},
		{"storageClassName: b", "Forbidden"},
	})
	checkUpdates(t, kinds.PersistentVolumes, "spec", "", cases{{onNode("a"), ""}, {"hostPath: {path: /b}", "persistentvolumesource Forbidden"}})
	checkUpdates(t, kinds.PersistentVolumes, "spec", onNode("a"), cases{{onNode("b"), "nodeAffinity Invalid"}})
}

func TestClusterIPAndRoleRefAreImmutable(t *testing.T) {
	checkUpdates(t, kinds.Services, "spec", "", cases{{"clusterIP: None", ""}})
	checkUpdates(t, kinds.Services, "spec", "clusterIP: 10.0.0.1", cases{{"clusterIP: null", ""}, {"clusterIP: 10.0.0.2", "clusterIPs[0] Invalid"}})
	checkUpdates(t, kinds.RoleBindings, "roleRef", "", cases{{"name: edit", "Invalid"}})
	checkUpdates(t, kinds.ClusterRoleBindings, "roleRef", "", cases{{"name: edit", "Invalid"}})
}
