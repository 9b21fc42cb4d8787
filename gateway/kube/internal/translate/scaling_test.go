package translate_test

import (
	"fmt"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func TestAutoscalingTargets(t *testing.T) {
	metric := func(name string, percent int) string {
		return fmt.Sprintf("{type: Resource, resource: {name: %s, target: {type: Utilization, averageUtilization: %d}}}, ", name, percent)
	}
	const half = "resources: {requests: {cpu: 500m}, limits: {cpu: 1}}"
	for name, tt := range map[string]struct{ pod, metrics, want string }{
		"share of the request": {nginx(half), metric("cpu", 80), "{cpu_percent: 40, memory_percent: null}"},
		"lowest target":        {nginx(half), metric("cpu", 60) + metric("cpu", 80), "{cpu_percent: 30}"},
		"sidecar":              {nginx(half) + ", initContainers: [{name: a, image: a, restartPolicy: Always, " + half + "}]", metric("cpu", 80), "{cpu_percent: 40}"},
		"init container":       {nginx(half) + ", initContainers: [{name: a, image: a, " + half + "}]", metric("cpu", 80), "{cpu_percent: 40}"},
		"no request":           {nginx(""), metric("cpu", 80), "null"},
	} {
		c := newCluster(t)
		c.apply(kinds.Deployments, podFields(tt.pod))
		kubetest.Match(t, name, c.apply(kinds.HorizontalPodAutoscalers, "metrics: ["+tt.metrics+"]").GetObjects(), "services: [{autoscale: "+tt.want+"}]")
		kubetest.Equal(t, name+" warns", len(c.last.Warnings) > 0, tt.want == "null")
	}
}

func TestAutoscalingSteps(t *testing.T) {
	const both = "policies: [{type: Pods, value: 3, periodSeconds: 15}, {type: Percent, value: 50, periodSeconds: 15}]"
	for rules, want := range map[string]uint32{
		"":                           0,
		"selectPolicy: Min":          4,
		both:                         5,
		both + ", selectPolicy: Min": 3,
		"policies: [{type: Pods, value: 1, periodSeconds: 600}]": 1,
	} {
		c := newCluster(t)
		c.apply(kinds.Deployments, podFields(nginx("resources: {limits: {cpu: 1}}")))
		r := c.apply(kinds.HorizontalPodAutoscalers, "minReplicas: 10, maxReplicas: 20, behavior: {scaleUp: {"+rules+"}}")
		kubetest.Equal(t, rules, r.GetObjects().GetServices()[0].GetAutoscale().GetUpStep(), want)
	}
}

func TestAutoscalerAffectsOnlyItsTarget(t *testing.T) {
	for _, target := range []string{"kind: StatefulSet", "name: other"} {
		c := newCluster(t)
		c.apply(kinds.Deployments, "")
		kubetest.Match(t, target, c.apply(kinds.HorizontalPodAutoscalers, "scaleTargetRef: {"+target+"}"), "objects: null")
	}
}

func TestPreemptionBudget(t *testing.T) {
	for _, tt := range []struct{ resource, fields, budget, want string }{
		{kinds.Deployments, "replicas: 7", "selector: {}, maxUnavailable: 30%", "3"},
		{kinds.Deployments, "replicas: 7", "selector: {}, minAvailable: 30%", "4"},
		{kinds.Deployments, "replicas: 7", "selector: {}, minAvailable: 9", "0"},
		{kinds.Deployments, "replicas: 7", "minAvailable: 1", "null"},
		{kinds.DaemonSets, "", "selector: {}, minAvailable: 1", "null"},
	} {
		c := newCluster(t)
		c.apply(kinds.PodDisruptionBudgets, tt.budget)
		kubetest.Match(t, tt.budget, service(t, c.apply(tt.resource, tt.fields)), "preemption_budget: "+tt.want)
	}
}
