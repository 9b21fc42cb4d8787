package server

import (
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/internal/kube/kubepod"
)

const (
	setsPath = "/apis/apps/v1/namespaces/default/statefulsets"
	firstPod = pods + "/web-0"
)

// startSet creates the StatefulSet web and its first pod.
func (c apiClient) startSet(patches ...string) {
	c.t.Helper()
	c.expect("POST "+setsPath, kubetest.Manifest(c.t, kinds.StatefulSets, patches...), 201)
	c.change(func(d *fakeDaemon) { d.start("default_web_sts", 1) })
}

func TestEditPodOfWorkload(t *testing.T) {
	run(t, func(c apiClient) {
		c.startSet("spec: {template: {metadata: {labels: {tier: db}, annotations: {old: a}}}}")
		stale := c.expect("GET "+firstPod, "", 200).Body.String()
		c.expect("PATCH "+firstPod, `{"metadata":{"labels":{"role":"primary","tier":null},"annotations":{"old":null,"lag":"0"}}}`, 200, `"lag":"0"`, `!"old"`, `!"tier"`)
		c.change(func(d *fakeDaemon) { kubetest.Equal(t, "written services", len(d.last.GetObjects().GetServices()), 0) })
		index := c.index()
		c.expectAll(exchanges{
			{"GET " + pods + "?labelSelector=role=primary", "", 200, "web-0"},
			{"PUT " + firstPod, stale, 409, "has been modified"},
			{"PUT " + firstPod, c.expect("GET "+firstPod, "", 200).Body.String(), 200, "primary"},
			{"PATCH " + firstPod + "?dryRun=All", `{"metadata":{"labels":{"role":"replica"}}}`, 200, `"role":"replica"`},
			{"PATCH " + firstPod, `{"metadata":{"labels":{"app":null}}}`, 422, "must match app=web"},
			{"PATCH " + firstPod, `{"metadata":{"labels":{"namespace:team":"a"}}}`, 422, "metadata.labels"},
			{"PATCH " + firstPod, `{"metadata":{"finalizers":["example.com/a"]}}`, 403, "only the labels and annotations"},
			{"PATCH " + firstPod, `{"spec":{"activeDeadlineSeconds":1}}`, 403, "only the labels and annotations"},
		})
		c.as("viewer").expect("PATCH "+firstPod, `{"metadata":{"labels":{"a":"b"}}}`, 403)
		kubetest.Equal(t, "index", c.index(), index)

		apply := c.with("Content-Type", "application/apply-patch+yaml")
		apply.expect("PATCH "+firstPod+"?fieldManager=a", "{apiVersion: v1, kind: Pod, metadata: {name: web-0, labels: {zone: east}}}", 200, "east")
		apply.expect("PATCH "+firstPod+"?fieldManager=a", "{apiVersion: v1, kind: Pod, metadata: {name: web-0}}", 200, "!east", "primary")
	})
}

func TestPoliciesFollowPodLabels(t *testing.T) {
	run(t, func(c apiClient) {
		const policies = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
		c.startSet()
		for _, step := range []struct {
			line, body string
			code, want int
		}{
			{"PATCH " + firstPod, `{"metadata":{"labels":{"role":"primary"}}}`, 200, 0},
			{"POST " + policies, `{"metadata":{"name":"p"},"spec":{"podSelector":{"matchLabels":{"role":"primary"}}}}`, 201, 1},
			{"PATCH " + firstPod, `{"metadata":{"labels":{"role":"replica"}}}`, 200, 0},
			{"PATCH " + firstPod, `{"metadata":{"labels":{"role":"primary"}}}`, 200, 1},
			{"PATCH " + setsPath + "/web", `{"spec":{"replicas":2}}`, 200, 1},
			{"DELETE " + policies + "/p", "", 200, 0},
		} {
			c.expect(step.line, step.body, step.code)
			c.change(func(d *fakeDaemon) {
				kubetest.Equal(t, step.line+step.body, len(d.services["default_web_sts"].GetSpec().GetTaskPolicies()), step.want)
			})
		}
	})
}

func TestPoliciesFollowPodsOfEarlierTemplates(t *testing.T) {
	run(t, func(c apiClient) {
		c.startSet("spec: {updateStrategy: {type: OnDelete}, template: {metadata: {labels: {version: a}}}}")
		c.expect("POST /apis/networking.k8s.io/v1/namespaces/default/networkpolicies",
			`{"metadata":{"name":"p"},"spec":{"podSelector":{"matchLabels":{"version":"a"}}}}`, 201)
		for _, version := range []string{"b", "c"} {
			c.expect("PATCH "+setsPath+"/web", `{"spec":{"template":{"metadata":{"labels":{"version":"`+version+`"}}}}}`, 200)
		}
		c.change(func(d *fakeDaemon) {
			d.start("default_web_sts", 2)
			for _, task := range d.tasks {
				isolated := kubepod.WithPolicyOf(d.services["default_web_sts"].GetSpec(), task).GetIsolated()
				kubetest.Equal(t, "isolation of "+task.GetId(), isolated, task.GetSlot() == 1)
			}
		})
	})
}
