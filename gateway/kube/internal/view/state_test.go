package view

import (
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func TestBatchTakesEffectWithItsLastPart(t *testing.T) {
	s := newWorld(t).state
	changes, err := s.Apply(&update{Documents: documents(webService())})
	if len(changes) > 0 || err != nil || len(s.List(kinds.Services)) > 0 {
		t.Errorf("the first part returns %v, %v", changes, err)
	}
	_, err = s.Apply(kubetest.Merge(t, &update{}, `index: 2 documents {id: "shop/widgets/a" resource: "widgets"} documents {id: "shop/pods/b" resource: "pods"}`))
	if got := fmt.Sprint(err); !strings.Contains(got, "shop/widgets/a") || !strings.Contains(got, "shop/pods/b") || len(s.Objects("shop")) != 1 {
		t.Errorf("got %v and %v, want the Service and errors for the other documents", s.Objects("shop"), err)
	}
}

func TestRemovedBalancer(t *testing.T) {
	w := newWorld(t)
	w.apply(kubetest.Merge(t, &update{}, `balancers {id: "1" spec {stack: "shop" name: "a"}} balancers {id: "2" spec {stack: "shop" name: "b"}}`))
	w.apply(&update{GoneBalancers: []string{"1"}})
	kubetest.Equal(t, "remaining IDs", w.state.Balancer("shop", "a").GetId()+w.state.Balancer("shop", "b").GetId(), "2")
}

func TestDefaultServiceAccount(t *testing.T) {
	w := newWorld(t)
	kubetest.Equal(t, "age of the default namespace", all[*corev1.Namespace](w)[0].CreationTimestamp.Unix(), at(0).GetSeconds())
	w.apply(&update{Documents: documents(kubetest.Object(t, kinds.Namespaces, "metadata: {name: shop}"))})
	builtIn := get[*corev1.ServiceAccount](w, "default").UID
	w.apply(&update{Documents: documents(&corev1.ServiceAccount{ObjectMeta: meta("default")})})
	kubetest.Equal(t, "stored", get[*corev1.ServiceAccount](w, "default").UID, "uid-default")
	w.apply(&update{GoneDocuments: []string{"shop/serviceaccounts/default"}})
	kubetest.Equal(t, "deleted", get[*corev1.ServiceAccount](w, "default").UID, builtIn)
}

func TestPhases(t *testing.T) {
	w := newWorld(t)
	w.apply(&update{Documents: documents(&corev1.PersistentVolumeClaim{ObjectMeta: meta("web")})})
	const ref = "spec: {claimRef: {namespace: shop, name: web"
	for _, tt := range []struct{ resource, fields, want string }{
		{kinds.Namespaces, "", "Active"},
		{kinds.Namespaces, "metadata: {deletionTimestamp: " + second(1) + "}", "Terminating"},
		{kinds.PersistentVolumes, "", "Available"},
		{kinds.PersistentVolumes, ref + "}}", "Available"},
		{kinds.PersistentVolumes, ref + ", uid: uid-web}}", "Bound"},
		{kinds.PersistentVolumes, ref + ", uid: earlier}}", "Released"},
		{kinds.PersistentVolumeClaims, "", "Bound"},
		{kinds.PersistentVolumeClaims, "status: {phase: Pending}", "Pending"},
	} {
		kubetest.Match(t, tt.fields, w.state.Preview(kubetest.Object(t, tt.resource, tt.fields), nil), "status: {phase: "+tt.want+"}")
	}
}

func TestWorkloadsOfANamespaceAreIndependent(t *testing.T) {
	w := stage(t, kinds.Jobs, scene{tasks: tasks{running + `spec {labels {key: "pod-template-hash" value: "h1"}}`}})
	w.apply(deploy(1, 1))
	w.apply(&update{Documents: documents(get[*batchv1.Job](w, "web"))})
	kubetest.Match(t, "pod", get[*corev1.Pod](w, "web-t1"), "metadata: {ownerReferences: [{kind: Job}]}")
	kubetest.Equal(t, "services", len(w.state.Services("shop")), 2)
	for _, u := range []*update{{GoneServices: []string{kinds.Jobs}}, {GoneTasks: []string{"t1"}}} {
		w.apply(u)
		kubetest.Equal(t, "services after "+u.String(), len(w.state.Services("shop")), 1)
	}
}

func TestDocumentsWithoutAServiceAreShown(t *testing.T) {
	for _, resource := range []string{kinds.Pods, kinds.CronJobs, kinds.ControllerRevisions} {
		w := newWorld(t)
		w.apply(&update{Documents: documents(kubetest.Object(t, resource))})
		kubetest.Equal(t, resource, w.count(resource), 1)
	}
}
