package view

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestEndpoints(t *testing.T) {
	const pod = "template: {spec: {containers: [{name: a, ports: [{name: other, containerPort: 1}, {name: http, containerPort: 81}]}]}}"
	for name, tt := range map[string]struct{ service, task, subsets, slice string }{
		"ready":          {"", running, "[{addresses: [{ip: 10.1.0.1, nodeName: node1}], ports: [{port: 80}]}]", "addressType: IPv4, endpoints: [{hostname: null, conditions: {ready: true}}]"},
		"unready":        {"", starting, "[{addresses: null, notReadyAddresses: [{}]}]", "endpoints: [{conditions: {ready: false, serving: false}}]"},
		"published":      {"publishNotReadyAddresses: true", starting, "[{addresses: [{}]}]", "endpoints: [{conditions: {ready: true, serving: false}}]"},
		"terminating":    {"", running + stopping, "null", "endpoints: [{conditions: {ready: false, serving: true, terminating: true}}]"},
		"exited":         {"", crashed, "null", "endpoints: null"},
		"no address":     {"", unplaced, "null", "endpoints: null"},
		"other value":    {"selector: {app: db}", running, "null", "endpoints: null"},
		"missing label":  {"selector: {tier: ''}", running, "null", "endpoints: null"},
		"named port":     {"ports: [{targetPort: http}]", running, "[{ports: [{port: 81}]}]", "ports: [{port: 81}]"},
		"other protocol": {"ports: [{targetPort: http, protocol: UDP}]", running, "null", "ports: null"},
		"headless":       {"clusterIP: None, ports: []", running, "[{addresses: [{hostname: null}]}]", "endpoints: [{}]"},
	} {
		w := stage(t, kinds.Deployments, scene{spec: pod, tasks: tasks{tt.task}}, kubetest.Object(t, kinds.Services, kubetest.Nest("spec", tt.service)))
		kubetest.Match(t, name, w.objects[Key{kinds.Endpoints, "shop", "web"}], "subsets: "+tt.subsets)
		kubetest.Equal(t, name+": slices", w.count(kinds.EndpointSlices), 1)
		kubetest.Match(t, name, all[*discoveryv1.EndpointSlice](w)[0], tt.slice)
	}
}

func TestServicesWithoutEndpoints(t *testing.T) {
	for _, fields := range []string{"spec: {selector: null}", "spec: {type: ExternalName}"} {
		w := stage(t, kinds.Deployments, scene{tasks: tasks{running}}, kubetest.Object(t, kinds.Services, fields))
		kubetest.Equal(t, fields, w.count(kinds.Endpoints)+w.count(kinds.EndpointSlices), 0)
	}
}

func TestEndpointHostnames(t *testing.T) {
	for _, tt := range []struct{ resource, spec, task, want string }{
		{kinds.StatefulSets, "serviceName: web", `spec {labels {key: "statefulset.kubernetes.io/pod-name" value: "web-0"}}`, "web-0"},
		{kinds.Deployments, "template: {spec: {hostname: a, subdomain: web}}", "", "a"},
		{kinds.Deployments, "template: {spec: {hostname: a, subdomain: other}}", "", "null"},
	} {
		w := stage(t, tt.resource, scene{spec: tt.spec, tasks: tasks{running + tt.task}}, kubetest.Object(t, kinds.Services, "spec: {clusterIP: None}"))
		kubetest.Match(t, tt.spec, all[*discoveryv1.EndpointSlice](w)[0], "endpoints: [{hostname: "+tt.want+"}]")
	}
}

func TestServiceShowsItsAllocations(t *testing.T) {
	for _, tt := range []struct{ fields, balancer, want string }{
		{"", `virtual {addresses: "fd00::1"}`, "spec: {clusterIP: 'fd00::1', ipFamilies: [IPv6]}"},
		{"type: NodePort", "ports {}", "spec: {ports: [{nodePort: null}]}"},
		{"type: NodePort", "ports {port: 30000 published {port: 30000}}", "spec: {ports: [{nodePort: 30000}]}, status: {loadBalancer: {ingress: null}}"},
		{"type: LoadBalancer, allocateLoadBalancerNodePorts: false", "ports {port: 80 published {port: 80}}", "spec: {ports: [{nodePort: null}]}"},
	} {
		svc := kubetest.Object(t, kinds.Services, kubetest.Nest("spec", tt.fields))
		kubetest.Match(t, tt.fields, newWorld(t).state.Preview(svc, kubetest.Merge(t, &clusterpb.Balancer{}, tt.balancer)), tt.want)
	}
}

func TestWhichChangesOfATaskRenderEndpoints(t *testing.T) {
	for name, tt := range map[string]struct {
		edit func(*clusterpb.Task)
		want int
	}{
		"message":     {func(task *clusterpb.Task) { task.Status.Message = "a" }, 0},
		"identity":    {func(task *clusterpb.Task) { task.Id = "t2" }, 1},
		"node":        {func(task *clusterpb.Task) { task.NodeId = "n2" }, 1},
		"address":     {func(task *clusterpb.Task) { task.Attachments = nil }, 1},
		"labels":      {func(task *clusterpb.Task) { task.Spec.Labels["a"] = "b" }, 1},
		"readiness":   {func(task *clusterpb.Task) { task.Status.State = lifecycle.Running }, 1},
		"termination": {func(task *clusterpb.Task) { task.Desired = lifecycle.Shutdown }, 1},
		"exit":        {func(task *clusterpb.Task) { task.Status.State = lifecycle.Failed }, 1},
	} {
		unrelated := kubetest.Object(t, kinds.Services, "metadata: {name: db}, spec: {selector: {app: db}}")
		w := stage(t, kinds.Deployments, scene{tasks: tasks{starting}}, webService(), unrelated)
		task := proto.CloneOf(w.state.Pods("shop")[0].Task)
		tt.edit(task)
		changes := w.apply(&update{GoneTasks: []string{"t1"}, Tasks: []*clusterpb.Task{task}})
		kubetest.Equal(t, name, len(slices.DeleteFunc(changes, func(c Change) bool { return c.Key.Resource != kinds.Endpoints })), tt.want)
	}
}
