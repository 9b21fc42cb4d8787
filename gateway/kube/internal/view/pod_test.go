package view

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestWhichTasksArePods(t *testing.T) {
	const onFailure, earlier = "template: {spec: {restartPolicy: OnFailure}}", `service_id: "old"`
	for name, tt := range map[string]struct {
		resource, spec string
		tasks          tasks
		want           string
	}{
		"replaced":              {kinds.Deployments, "", tasks{crashed, running}, "t2"},
		"surge":                 {kinds.Deployments, "", tasks{running + stopping, running}, "t1 terminating t2"},
		"failed while stopping": {kinds.Deployments, "", tasks{crashed + stopping}, ""},
		"scaled down":           {kinds.Deployments, "", tasks{completed + "desired: TASK_STATE_REMOVE"}, ""},
		"lost node":             {kinds.Deployments, "", tasks{running + stopping + `node_id: "gone"`, running + `node_id: "gone"`}, "t2"},
		"earlier Deployment":    {kinds.Deployments, "", tasks{running + earlier, crashed + earlier}, "t1 terminating"},
		"earlier Pod":           {kinds.Pods, "", tasks{running + earlier, running, starting}, "t2"},
		"Job keeps failures":    {kinds.Jobs, "", tasks{crashed, completed + stopping}, "t1 t2"},
		"Job restarts in place": {kinds.Jobs, onFailure, tasks{crashed, completed}, "t2"},
	} {
		w := stage(t, tt.resource, scene{spec: tt.spec, tasks: tt.tasks})
		var got []string
		for _, p := range all[*corev1.Pod](w) {
			found, _ := w.state.Pod("shop", p.Name)
			got = append(got, found.Task.GetId())
			if p.DeletionTimestamp != nil {
				got = append(got, "terminating")
			}
		}
		kubetest.Equal(t, name, strings.Join(got, " "), tt.want)
		kubetest.Equal(t, name+" in all namespaces", len(w.state.Pods("")), w.count(kinds.Pods))
		kubetest.Equal(t, name+" in another namespace", len(w.state.Pods("other")), 0)
	}
}

func TestStatefulSetPod(t *testing.T) {
	w := stage(t, kinds.StatefulSets, scene{
		spec:  "serviceName: db, volumeClaimTemplates: [{metadata: {name: data}}], template: {spec: {volumes: [{name: data}, {name: tmp}]}}",
		tasks: tasks{running + stopping + `slot: 2 spec {containers {image: "older"} labels {key: "index" value: "{{.Task.Ordinal}}"}}`},
	})
	p := get[*corev1.Pod](w, "web-1")
	kubetest.Match(t, "metadata", p.ObjectMeta, "labels: {app: web, index: '1'}, ownerReferences: [{kind: StatefulSet}], deletionTimestamp: "+second(30))
	kubetest.Match(t, "spec", p.Spec, `hostname: web-1, subdomain: db, nodeName: node1, containers: [{image: older}],
  volumes: [{name: data, persistentVolumeClaim: {claimName: data-web-1}}, {name: tmp}]`)
	kubetest.Match(t, "template", get[*appsv1.StatefulSet](w, "web").Spec.Template, "metadata: {labels: {index: null}}, spec: {volumes: [{name: data}, {}]}")
}

func TestBarePodFollowsItsDocumentAndService(t *testing.T) {
	w := stage(t, kinds.Pods, scene{tasks: tasks{unplaced}})
	svc := serviceOf(kinds.Pods, 1, 1)
	svc.Spec.Blocked = "no secret"
	w.apply(&update{Services: []*clusterpb.Service{svc}})
	w.expectRow(get[*corev1.Pod](w, "web"), "0/1 CreateContainerConfigError")
	w.apply(&update{Documents: documents(kubetest.Object(t, kinds.Pods, "metadata: {labels: {a: b}}"))})
	kubetest.Match(t, "labeled", get[*corev1.Pod](w, "web"), "metadata: {labels: {a: b}, ownerReferences: null}")
	w.apply(&update{GoneDocuments: []string{"shop/pods/web"}, GoneServices: []string{svc.GetId(), "unknown"}})
	w.expectRow(get[*corev1.Pod](w, "web"), "0/1 Terminating")
	w.apply(&update{GoneTasks: []string{"t1"}})
	kubetest.Equal(t, "pods", w.count(kinds.Pods), 0)
}

func TestDeletedPodOfAJobIsHidden(t *testing.T) {
	w := stage(t, kinds.Jobs, scene{tasks: tasks{crashed, completed}})
	j := kinds.Copy(get[*batchv1.Job](w, "web"))
	DeletePod(j, "web-t2")
	w.apply(&update{Documents: documents(j)})
	if _, found := w.state.Pod("shop", "web-t2"); found || len(w.state.Pods("shop")) != 1 || w.count(kinds.Pods) != 1 {
		t.Errorf("got %v, want only the failed pod", w.state.Pods("shop"))
	}
}

func TestPodsOfACronJobExpireWithTheirRun(t *testing.T) {
	w := stage(t, kinds.CronJobs, scene{"", "job {runs {number: 1 state: STATE_COMPLETED}}", tasks{completed + "run: 1", running + "run: 2"}})
	kubetest.Equal(t, "pods", w.count(kinds.Pods), 2)
	w.apply(&update{Services: []*clusterpb.Service{serviceOf(kinds.CronJobs, 1, 1)}})
	kubetest.Equal(t, "pods without the run", w.count(kinds.Pods), 1)
}
