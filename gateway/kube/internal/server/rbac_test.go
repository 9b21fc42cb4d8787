package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

const (
	podCredential = "ppppppppppppppppppppppppp"
	rbacAPI       = "/apis/rbac.authorization.k8s.io/v1"
	roleBindings  = rbacAPI + "/namespaces/default/rolebindings"
	appSubjects   = `"subjects":[{"kind":"ServiceAccount","name":"app"}]`
)

var podAccount = kuberbac.Account{Namespace: "default", Name: "app"}

func (d *fakeDaemon) remember(batch *kubepb.FollowDocumentsResponse) {
	if d.documents == nil {
		d.documents = make(map[string]*clusterpb.Document)
	}
	for _, doc := range batch.GetDocuments() {
		d.documents[doc.GetId()] = doc
	}
	for _, id := range batch.GetGoneDocuments() {
		delete(d.documents, id)
	}
}

func (d *fakeDaemon) policy() *kuberbac.Policy {
	var documents []*clusterpb.Document
	for _, doc := range d.documents {
		if slices.Contains(kuberbac.Resources(), doc.GetResource()) {
			documents = append(documents, doc)
		}
	}
	return kuberbac.New(documents)
}

func (d *fakeDaemon) endorse(doc *clusterpb.Document) {
	if d.format >= format.Fourth {
		_ = d.policy().Endorse(&clusterpb.User{Grants: []*clusterpb.Grant{{Role: access.Admin}}}, doc.GetStack(), doc)
	}
}

func (d *fakeDaemon) checkAction(action *kubepb.Action) error {
	if !d.policy().Allows(podAccount, action) {
		return errdefs.ErrPermissionDenied
	}
	return nil
}

// podWith returns the client of a pod whose account has the rules in the default namespace.
func (c apiClient) podWith(rules string) apiClient {
	c.t.Helper()
	c.expect("POST /api/v1/namespaces/default/serviceaccounts", "metadata: {name: app}", 201)
	c.expect("POST "+rbacAPI+"/namespaces/default/roles", "metadata: {name: app}\nrules: ["+rules+"]", 201)
	c.expect("POST "+roleBindings, `{"metadata":{"name":"app"},"roleRef":{"kind":"Role","name":"app"},`+appSubjects+"}", 201)
	return c.as(podCredential)
}

func TestEveryRouteNeedsABinding(t *testing.T) {
	run(t, func(c apiClient) {
		pod := c.podWith("")
		lines := map[string]string{
			verbGet: "GET %s/x", verbList: "GET %s", verbWatch: "GET %s?watch=1", verbCreate: "POST %s",
			verbUpdate: "PUT %s/x", verbPatch: "PATCH %s/x", verbDelete: "DELETE %s/x", verbDeleteCollection: "DELETE %s",
		}
		for _, r := range resources {
			if strings.HasPrefix(r.Kind, "SelfSubject") {
				continue
			}
			prefix := strings.Replace("/apis/"+r.GroupVersion().String(), "/apis/v1", "/api/v1", 1)
			if r.Namespaced {
				prefix += "/namespaces/default"
			}
			for _, subresource := range append([]string{""}, r.Subresources...) {
				for _, verb := range r.verbs(subresource) {
					line := fmt.Sprintf(lines[verb], prefix+"/"+r.Plural)
					if subresource != "" {
						line = strings.TrimSuffix(line, "/x") + "/x/" + subresource
					}
					pod.expect(line, "{}", 403, podAccount.String())
				}
			}
		}
		pod.expect("GET /metrics", "", 403, `cannot get path \"/metrics\"`)
		pod.expect("GET /apis/apps/v1", "", 200)
	})
}

func TestRequestsAreMatchedWithRules(t *testing.T) {
	run(t, func(c apiClient) {
		c.createMap("a", "")
		c.createMap("other", "")
		c.expect("POST "+deployments, web, 201)
		pod := c.podWith(`{apiGroups: [""], resources: [configmaps], resourceNames: [a, b], verbs: [list, patch]},
  {apiGroups: [""], resources: [pods/exec, namespaces], verbs: [get]}, {apiGroups: [apps], resources: ["*/scale"], verbs: [patch]}`)
		pod.expectAll(exchanges{
			{"GET " + configMaps, "", 403, `cannot list resource \"configmaps\" in API group \"\" in the namespace \"default\""`},
			{"GET " + configMaps + "?fieldSelector=metadata.name=a", "", 200, "!other"},
			{"GET " + configMaps + "?fieldSelector=metadata.name!=a", "", 403, ""},
			{"GET /api/v1/configmaps?fieldSelector=metadata.name=a", "", 403, "at the cluster scope"},
			{"PATCH " + configMaps + "/a", `{"data":{"k":"2"}}`, 200, ""},
			{"PATCH " + configMaps + "/other", `{}`, 403, ""},
			{"PATCH " + configMaps + "/a", `{"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"Pod","name":"p","uid":"u"}]}}`, 403, "cannot delete"},
			{"GET " + pods + "/p/exec", "", 403, "cannot create"},
			{"GET " + namespaces + "/default", "", 200, ""},
			{"PATCH " + deployments + "/web/scale", `{"spec":{"replicas":1}}`, 200, ""},
			{"PATCH " + deployments + "/web", `{}`, 403, ""},
		})
		pod.with("Content-Type", "application/apply-patch+yaml").expect("PATCH "+configMaps+"/b?fieldManager=x",
			"{apiVersion: v1, kind: ConfigMap, metadata: {name: b}}", 403, "cannot create")
	})
}

const readsMaps = `{apiGroups: [""], resources: [configmaps], verbs: [list, watch]}`

func TestRevokedAccountLosesItsWatch(t *testing.T) {
	for deleted, want := range map[string]string{roleBindings: "Forbidden", "/api/v1/namespaces/default/serviceaccounts": "Unauthorized"} {
		run(t, func(c apiClient) {
			w := c.podWith(readsMaps).expect("GET "+configMaps+"?watch=1", "", 200)
			c.createMap("earlier", "")
			c.expect("DELETE "+deleted+"/app", "", 200)
			c.createMap("later", "")
			if got := w.Body.String(); !strings.Contains(got, "earlier") || !strings.Contains(got, want) || strings.Contains(got, "later") {
				t.Errorf("after a deletion in %s, the watch has %s", deleted, got)
			}
		})
	}
}

func TestStoredBindingIsInactiveUntilApplied(t *testing.T) {
	run(t, func(c apiClient) {
		c.change(func(d *fakeDaemon) { d.format = format.Third })
		pod := c.podWith(readsMaps)
		c.change(func(d *fakeDaemon) { d.format = format.Fourth })
		c.expect("GET "+roleBindings, "", 200, kuberbac.InactiveGroup)
		c.expect("PATCH "+roleBindings+"/app", `{"metadata":{"labels":{"a":"b"}}}`, 200, kuberbac.InactiveGroup)
		pod.expect("GET "+configMaps, "", 403)
		c.expect("PATCH "+roleBindings+"/app", "{"+appSubjects+"}", 200, "!"+kuberbac.InactiveGroup)
		pod.expect("GET "+configMaps, "", 200)
	})
}

func TestBuiltInRolesAggregate(t *testing.T) {
	run(t, func(c apiClient) {
		const roles = rbacAPI + "/clusterroles"
		c.expect("POST "+roles, `metadata: {name: x, labels: {rbac.authorization.k8s.io/aggregate-to-edit: "true"}}
rules: [{apiGroups: [a], resources: [widgets], verbs: [get]}]`, 201)
		c.expect("GET "+roles+"/admin", "", 200, "widgets", "pods/log")
		c.expect("GET "+roles+"/view", "", 200, "!widgets", "!secrets")
		c.expect("DELETE "+roles+"/view", "", 405, "built-in")
	})
}

func TestReviewsOfAccounts(t *testing.T) {
	run(t, func(c apiClient) {
		const group, list = "POST /apis/authorization.k8s.io/v1/", "resourceAttributes: {namespace: default, verb: list, resource: configmaps}"
		pod, impersonator := c.podWith(readsMaps), c.with("Impersonate-User", podAccount.String())
		for _, client := range []apiClient{pod, impersonator} {
			client.expectAll(exchanges{
				{"POST " + accessReviews, "spec: {" + list + "}", 201, `"allowed":true`},
				{"POST " + accessReviews, "spec: {resourceAttributes: {verb: list, resource: configmaps}}", 201, `"allowed":false`},
				{"POST " + accessReviews, "spec: {nonResourceAttributes: {verb: get, path: /api}}", 201, `"allowed":true`},
				{"POST " + accessReviews, "{}", 400, "exactly one"},
				{group + "selfsubjectrulesreviews", "spec: {namespace: default}", 201, "configmaps"},
				{"POST /apis/authentication.k8s.io/v1/selfsubjectreviews", "{}", 201, "system:serviceaccounts:default"},
				{"GET /api", "", 200, ""},
			})
		}
		c.expect(group+subjectReviews, "spec: {user: '"+podAccount.String()+"', "+list+"}", 201, `"allowed":true`)
		c.expect(group+subjectReviews, "spec: {user: app, "+list+"}", 201, `"allowed":false`)
		impersonator.expect("GET "+configMaps, "", 403, "impersonation")
		impersonator.as(podCredential).expect("POST "+accessReviews, "{}", 403, "impersonation")
		impersonator.as("viewer,stack=shop").expect("POST "+accessReviews, "spec: {"+list+"}", 403)
	})
}

func TestStalledPodLeavesRoomForOthers(t *testing.T) {
	run(t, func(c apiClient) {
		body, sender := io.Pipe()
		defer sender.Close()
		for range maxWrites {
			r := httptest.NewRequestWithContext(c.t.Context(), http.MethodPost, "/apis/authentication.k8s.io/v1/selfsubjectreviews", body)
			r.Header.Set(kubename.UserHeader, podAccount.String())
			r.Header.Set(kubename.CredentialHeader, podCredential)
			go c.server.ServeHTTP(httptest.NewRecorder(), r)
		}
		synctest.Wait()
		c.createMap("a", "")
	})
}

func TestInformersOfUnsupportedKindsSync(t *testing.T) {
	run(t, func(c apiClient) {
		c = c.with("Accept", "application/vnd.kubernetes.protobuf, */*")
		for _, path := range []string{"/apis/certificates.k8s.io/v1/certificatesigningrequests", "/apis/storage.k8s.io/v1/volumeattachments", "/api/v1/limitranges"} {
			c.expect("GET "+path+"?resourceVersion=0&limit=500", "", 200, `"items":[]`)
			c.expect("GET "+path+"?watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true", "", 200, "initial-events-end")
		}
	})
}
