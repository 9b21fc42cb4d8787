package kinds_test

import (
	"strings"
	"testing"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

const (
	past    = "'2020-01-01T00:00:00Z'"
	deleted = "deletionTimestamp: " + past + ", deletionGracePeriodSeconds: 5"
)

func TestPrepareCreation(t *testing.T) {
	for _, tt := range []struct{ resource, fields, want string }{
		{kinds.ConfigMaps, "metadata: {generateName: a-, " + deleted + "}", "metadata: {name: web, namespace: shop, generation: null, deletionTimestamp: null}"},
		{kinds.ConfigMaps, "metadata: {name: null}", "metadata: {name: null}"},
		{kinds.Namespaces, "metadata: {namespace: a}", "metadata: {namespace: null}, spec: {finalizers: [kubernetes]}, status: {phase: Active}"},
		{kinds.Pods, "status: {podIP: 10.0.0.1}", "metadata: {generation: 1}, status: {phase: Pending, podIP: null}"},
		{kinds.PersistentVolumeClaims, "status: {phase: Bound}", "status: {phase: Pending}"},
		{kinds.Services, "", "spec: {clusterIPs: null, ipFamilies: [IPv4], ipFamilyPolicy: SingleStack}"},
		{kinds.Services, "spec: {clusterIP: None, ipFamilies: [IPv6]}", "spec: {clusterIPs: [None], ipFamilies: [IPv6]}"},
		{kinds.Services, "spec: {type: ExternalName}", "spec: {ipFamilies: null, ipFamilyPolicy: null}"},
		{kinds.Jobs, "spec: {selector: {matchLabels: {a: b}}}", "metadata: {labels: {job-name: web}}, spec: {selector: {matchLabels: {a: b}}}"},
		{kinds.Jobs, "spec: {manualSelector: true}", "metadata: {labels: null}, spec: {selector: null}"},
	} {
		obj := kubetest.Object(t, tt.resource, tt.fields)
		kinds.Prepare(obj, nil)
		kubetest.Match(t, tt.resource+" "+tt.fields, obj, tt.want)
	}
}

func TestJobSelectsItsOwnPods(t *testing.T) {
	job := kubetest.New[*batchv1.Job](t, "metadata: {name: null, generateName: "+strings.Repeat("a", 70)+"}")
	kinds.Prepare(job, nil)
	kubetest.Equal(t, "length of the name", len(job.Name), 63)
	kubetest.Equal(t, "selector", metav1.FormatLabelSelector(job.Spec.Selector), "batch.kubernetes.io/controller-uid="+string(job.UID))
}

func TestPrepareUpdate(t *testing.T) {
	const first, annotated = "metadata: {generation: 1}", "metadata: {annotations: {a: b}}"
	for _, tt := range []struct{ resource, old, fields, want string }{
		{kinds.ConfigMaps, "metadata: {uid: a, " + deleted + "}", "", "metadata: {uid: a, " + deleted + "}"},
		{kinds.ConfigMaps, "metadata: {uid: a}", "metadata: {uid: b, " + deleted + "}", "metadata: {uid: b, " + deleted + "}"},
		{kinds.Namespaces, "spec: {finalizers: [kubernetes]}, status: {phase: Active}", "", "spec: {finalizers: [kubernetes]}, status: {phase: Active}"},
		{kinds.Deployments, first, annotated, "metadata: {generation: 2}"},
		{kinds.StatefulSets, first, annotated, first},
	} {
		obj := kubetest.Object(t, tt.resource, tt.fields)
		kinds.Prepare(obj, kubetest.Object(t, tt.resource, tt.old))
		kubetest.Match(t, tt.resource+" "+tt.fields, obj, tt.want)
	}
}

func TestServiceUpdateKeepsTheAllocationsThatStillApply(t *testing.T) {
	const stored = `spec: {type: LoadBalancer, loadBalancerClass: a, clusterIP: 10.0.0.1, clusterIPs: [10.0.0.1], ipFamilies: [IPv4],
  externalTrafficPolicy: Cluster, ports: [{name: a, nodePort: 30001}, {name: b, nodePort: 30002}]}`
	for _, tt := range []struct{ patch, want string }{
		{"clusterIP: null, clusterIPs: null", "clusterIP: 10.0.0.1, clusterIPs: [10.0.0.1], loadBalancerClass: a"},
		{"clusterIP: 10.0.0.2", "clusterIPs: [10.0.0.2]"},
		{"clusterIP: 10.0.0.2, clusterIPs: [10.0.0.3]", "clusterIPs: [10.0.0.3]"},
		{"ports: [{name: b}, {name: c}]", "ports: [{nodePort: 30002}, {nodePort: null}]"},
		{"ports: [{name: a}, {name: b, nodePort: 30001}]", "ports: [{nodePort: null}, {nodePort: 30001}]"},
		{"type: NodePort, ports: [{name: a}]", "ports: [{nodePort: 30001}], loadBalancerClass: null, externalTrafficPolicy: Cluster"},
		{"type: ClusterIP", "ports: [{nodePort: null}, {nodePort: null}], externalTrafficPolicy: null"},
		{"type: ClusterIP, externalTrafficPolicy: Local, ports: [{nodePort: 30003}]", "externalTrafficPolicy: Local, ports: [{nodePort: 30003}]"},
		{"type: ExternalName", "clusterIP: null, clusterIPs: null, ipFamilies: null"},
		{"type: ExternalName, clusterIP: None", "clusterIP: None"},
	} {
		svc := kubetest.New[*corev1.Service](t, stored, kubetest.Nest("spec", tt.patch))
		kinds.Prepare(svc, kubetest.Object(t, kinds.Services, stored))
		kubetest.Match(t, tt.patch, svc.Spec, tt.want)
	}
}

func TestAutoscalerConversion(t *testing.T) {
	v1 := kinds.Of(&autoscalingv1.HorizontalPodAutoscaler{})
	for _, tt := range []struct {
		to           kinds.Resource
		fields, want string
	}{
		{v1, "", "apiVersion: autoscaling/v1, metadata: {annotations: null}, spec: {targetCPUUtilizationPercentage: 80}"},
		{v1, "spec: {metrics: [{}, {resource: {name: cpu}}, {resource: {name: cpu, target: {averageUtilization: 7}}}]}", "spec: {targetCPUUtilizationPercentage: 7}"},
		{v1, "status: {currentMetrics: [{}, {resource: {name: cpu, current: {averageUtilization: 7}}}, {resource: {name: memory}}]}", "status: {currentCPUUtilizationPercentage: 7}"},
		{v1.Stored(), "apiVersion: autoscaling/v1", "apiVersion: autoscaling/v2, spec: {metrics: [{resource: {target: {averageUtilization: 80}}}]}"},
	} {
		kubetest.Match(t, tt.fields, kinds.Convert(kubetest.Object(t, kinds.HorizontalPodAutoscalers, tt.fields), tt.to), tt.want)
	}
}
