package view

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestNodeHasDiskPressureCondition(t *testing.T) {
	for warning, want := range map[string]corev1.ConditionStatus{"disk pressure: low": corev1.ConditionTrue, "firewall: drops": corev1.ConditionFalse} {
		got := renderNode(&clusterpb.Node{
			Description: &clusterpb.NodeDescription{Warnings: []string{warning}}, Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		}, "a").Status.Conditions
		if len(got) != 2 || got[0].Status != corev1.ConditionTrue || got[1].Type != corev1.NodeDiskPressure || got[1].Status != want {
			t.Errorf("%s: got %v, want Ready, and DiskPressure %s", warning, got, want)
		}
	}
}

func TestNodeConditionsHaveTransitionTimes(t *testing.T) {
	n := &clusterpb.Node{Status: &clusterpb.NodeStatus{Since: &timestamppb.Timestamp{Seconds: 1000}}}
	for _, c := range renderNode(n, "a").Status.Conditions {
		if c.LastTransitionTime.Unix() != 1000 {
			t.Errorf("%s: got %v, want the time of the node's status", c.Type, c.LastTransitionTime)
		}
	}
}

func TestNode(t *testing.T) {
	for node, want := range map[string]string{
		"status {state: STATE_UNWELL}":                    "status: {conditions: [{status: 'False'}, {status: 'False'}]}",
		"status {state: STATE_DOWN}":                      "status: {conditions: [{status: Unknown}, {status: Unknown}]}",
		"role: NODE_ROLE_MANAGER":                         "metadata: {labels: {node-role.kubernetes.io/control-plane: ''}}",
		"role: NODE_ROLE_WORKER":                          "metadata: {labels: {node-role.kubernetes.io/control-plane: null}}",
		`spec {taints: "a:no-schedule"}`:                  "spec: {unschedulable: null, taints: [{key: a, effect: NoSchedule}]}",
		`description {control_addr: "192.0.2.9:2377"}`:    "status: {addresses: [{type: InternalIP, address: 192.0.2.9}, {}]}",
		"description {resources {nano_cpus: 1500000000}}": "status: {capacity: {cpu: 1500m}}",
	} {
		kubetest.Match(t, node, renderNode(kubetest.Merge(t, &clusterpb.Node{}, node), "a"), want)
	}
}

func TestNodeEdits(t *testing.T) {
	const drained = "availability: AVAILABILITY_DRAIN"
	for name, tt := range map[string]struct {
		edit         func(*corev1.Node)
		spec, errors string
	}{
		"remove a label": {func(n *corev1.Node) { delete(n.Labels, "a") }, drained, ""},
		"uncordon":       {func(n *corev1.Node) { n.Spec.Unschedulable = false }, `labels {key: "a"} availability: AVAILABILITY_ACTIVE`, ""},
		"annotate":       {func(n *corev1.Node) { n.Annotations = n.Labels }, `labels {key: "a"} ` + drained, "annotations Forbidden"},
		"promote":        {func(n *corev1.Node) { n.Labels[names.ControlPlaneLabel] = "" }, `labels {key: "a"} ` + drained, "labels[" + names.ControlPlaneLabel + "] Forbidden"},
	} {
		n := kubetest.Merge(t, &clusterpb.Node{}, `spec {labels {key: "a"} `+drained+"}")
		edited := renderNode(n, "a")
		tt.edit(edited)
		spec, errs := NodeSpec(n, edited)
		kubetest.EqualProto(t, name, spec, tt.spec)
		kubetest.Findings(t, name, "metadata", errs, nil, tt.errors)
	}
}

func TestChangesOfNodesReachPodsAndIngresses(t *testing.T) {
	w := stage(t, kinds.Pods, scene{tasks: tasks{running}}, kubetest.Object(t, kinds.Ingresses))
	const first = `nodes {id: "n1" description {hostname: "node1" data_addr: "192.0.2.9"} `
	for _, step := range []struct{ update, pod, addresses string }{
		{first + "}", "status: {hostIP: 192.0.2.9}", "192.0.2.9,192.0.2.2"},
		{`nodes {id: "n3" created_at {seconds: 1} description {hostname: "Node1"}}`, "spec: {nodeName: node1-n1}", "192.0.2.9,192.0.2.2"},
		{`gone_nodes: "n3"`, "spec: {nodeName: node1}", "192.0.2.9,192.0.2.2"},
		{first + "status {state: STATE_DOWN}}", "status: {containerStatuses: [{ready: false}]}", "192.0.2.2"},
	} {
		w.apply(kubetest.Merge(t, &update{}, step.update))
		p := get[*corev1.Pod](w, "web")
		kubetest.Match(t, step.update, p, step.pod)
		kubetest.Equal(t, "the pod's node", w.state.Node(p.Spec.NodeName).GetId(), "n1")
		kubetest.Equal(t, "unknown node", w.state.Node("none"), nil)
		kubetest.Equal(t, "Nodes", w.count(kinds.Nodes), len(w.state.Nodes()))
		w.expectRow(get[*networkingv1.Ingress](w, "web"), "<none> * "+step.addresses)
	}
	for n := range 10 {
		w.apply(&update{Nodes: []*clusterpb.Node{testNode(n, clusterpb.NodeStatus_STATE_READY)}})
	}
	kubetest.Equal(t, "addresses", len(get[*networkingv1.Ingress](w, "web").Status.LoadBalancer.Ingress), 8)
}

func TestCordonRendersNoPods(t *testing.T) {
	w, n := stage(t, kinds.Pods, scene{tasks: tasks{running}}), testNode(1, clusterpb.NodeStatus_STATE_READY)
	changes := w.apply(&update{Nodes: []*clusterpb.Node{kubetest.Merge(t, n, "spec {availability: AVAILABILITY_PAUSE}")}})
	kubetest.Equal(t, "renders a pod", slices.ContainsFunc(changes, func(c Change) bool { return c.Key.Resource == kinds.Pods }), false)
	kubetest.Equal(t, "eligible nodes", fmt.Sprint(w.state.nodes.eligible(nil)), "map[n2:true]")
}
