package server

import (
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

const (
	guarded          = namespaces + "/guarded"
	guardedMap       = guarded + "/configmaps/kept"
	guardedWorkloads = "/apis/apps/v1/namespaces/guarded/deployments"
	removeFinalizers = `{"metadata":{"finalizers":null}}`
)

// createGuarded creates a namespace with a Deployment, and a ConfigMap that has a finalizer.
func (c apiClient) createGuarded(finalizers string) {
	c.t.Helper()
	c.create(namespaces, "metadata: {name: guarded, finalizers: ["+finalizers+"]}")
	c.create(guarded+"/configmaps", "metadata: {name: kept, finalizers: [a.test/keep]}")
	c.create(guardedWorkloads, kubetest.Manifest(c.t, kinds.Deployments, "metadata: {namespace: guarded}"))
}

func TestNamespaceWaitsForTheFinalizersOfItsContent(t *testing.T) {
	run(t, func(c apiClient) {
		c.createGuarded("")
		expectWarning(c.t, c.expect("DELETE "+guarded, "", 200, "Terminating"), "a.test/keep")
		awaitJanitor()
		c.expectAll(exchanges{
			{"GET " + guardedWorkloads + "/web", "", 404, ""},
			{"GET " + guardedMap, "", 200, "deletionTimestamp"},
			{"POST " + guarded + "/configmaps", "metadata: {name: late}", 403, "being terminated"},
			{"DELETE " + guarded, "", 200, "Terminating"},
			{"PATCH " + guardedMap, removeFinalizers, 200, ""},
		})
		awaitJanitor()
		c.expect("GET "+guarded, "", 404)
	})
}

func TestNamespaceKeepsItsContentWhileItHasFinalizers(t *testing.T) {
	run(t, func(c apiClient) {
		c.createGuarded("a.test/own")
		c.expect("DELETE "+guarded, "", 200, "Terminating")
		awaitJanitor()
		c.expect("GET "+guardedWorkloads+"/web", "", 200)
		c.expect("PATCH "+guarded, removeFinalizers, 200)
		awaitJanitor()
		c.expect("GET "+guardedWorkloads+"/web", "", 404)
		c.expect("GET "+guardedMap, "", 200, "deletionTimestamp")
	})
}

func TestUnconfirmedNamespaceDeletionChangesNothing(t *testing.T) {
	run(t, func(c apiClient) {
		c.createGuarded("")
		c.expect("DELETE "+guarded+"?dryRun=All", "", 200)
		c.as("viewer").expect("DELETE "+guarded, "", 403)
		c.change(func(d *fakeDaemon) {
			d.beforeWrite = func() error { return errdefs.ErrPermissionDenied }
		})
		c.expect("DELETE "+guarded, "", 403)
		awaitJanitor()
		c.expect("GET "+guarded, "", 200, "Active")
		c.expect("GET "+guardedWorkloads+"/web", "", 200)
	})
}

// "kubectl delete -f" deletes a manifest's objects in order, and the namespace usually comes first.
func TestObjectsCanBeDeletedAfterTheirNamespace(t *testing.T) {
	run(t, func(c apiClient) {
		const shop, maps = namespaces + "/shop", namespaces + "/shop/configmaps"
		c.create(namespaces, "metadata: {name: shop}")
		c.create(maps, "metadata: {name: early}")
		c.create(maps, "metadata: {name: late}")
		c.expect("DELETE "+shop, "", 200)
		c.as("viewer").expect("DELETE "+maps+"/early", "", 403)
		c.expectAll(exchanges{
			{"GET " + maps + "/early", "", 404, ""},
			{"DELETE " + maps + "/early?dryRun=All", "", 404, ""},
			{"DELETE " + maps + "/early", "", 200, "Success"},
			{"DELETE " + maps + "/early", "", 404, ""},
			{"DELETE " + maps + "/unknown", "", 404, ""},
		})
		time.Sleep(tombstoneLifetime + time.Second)
		c.expect("DELETE "+maps+"/late", "", 404)
	})
}

func TestObjectsCanBeDeletedAfterTheJanitorEmptiedTheirNamespace(t *testing.T) {
	run(t, func(c apiClient) {
		const early = guarded + "/configmaps/early"
		c.createGuarded("")
		c.create(guarded+"/configmaps", "metadata: {name: early}")
		c.expect("DELETE "+guarded, "", 200, "Terminating")
		c.expect("DELETE "+early, "", 200)
		awaitJanitor()
		c.expectAll(exchanges{
			{"DELETE " + early, "", 404, ""},
			{"GET " + guardedWorkloads + "/web", "", 404, ""},
			{"DELETE " + guardedWorkloads + "/web", "", 200, "Success"},
		})
	})
}

// "kubectl annotate" sends an empty patch if the annotation already has the value.
func TestRepeatedTrustAnnotationWarnsIfIgnored(t *testing.T) {
	run(t, func(c apiClient) {
		const content = `{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"guarded","annotations":{"muster.kubernetes.io/trust-bindings":"true"}}}`
		c.create(namespaces, content)
		expectWarning(t, c.expect("PATCH "+guarded, "{}", 200), "kubectl annotate namespace guarded muster.kubernetes.io/trust-bindings-")
		c.commit(&kubepb.FollowDocumentsResponse{Documents: []*clusterpb.Document{{
			Id: "guarded/namespaces/guarded", Stack: "guarded", Resource: "namespaces", Name: "guarded", Author: &clusterpb.Author{TrustsBindings: true},
			Content: c.expect("GET "+guarded, "", 200).Body.Bytes(),
		}}})
		expectWarning(t, c.expect("PATCH "+guarded, "{}", 200), "")
	})
}
