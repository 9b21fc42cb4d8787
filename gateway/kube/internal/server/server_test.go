package server

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
)

const (
	configMaps  = "/api/v1/namespaces/default/configmaps"
	deployments = "/apis/apps/v1/namespaces/default/deployments"
	pods        = "/api/v1/namespaces/default/pods"
	web         = `{"metadata":{"name":"web"},"spec":{"replicas":2,"selector":{"matchLabels":{"app":"web"}},
		"template":{"metadata":{"labels":{"app":"web"}},"spec":{"containers":[{"name":"web","image":"nginx"}]}}}}`
)

func decode[T any](t *testing.T, w *httptest.ResponseRecorder) (v T) {
	t.Helper()
	if err := json.Unmarshal(w.Body.Bytes(), &v); err != nil {
		t.Fatalf("%v in %s", err, w.Body)
	}
	return v
}

func (c apiClient) createMap(name, metadata string) corev1.ConfigMap {
	c.t.Helper()
	return decode[corev1.ConfigMap](c.t, c.expect("POST "+configMaps, fmt.Sprintf(`{"metadata":{"name":%q%s},"data":{"k":"1"}}`, name, metadata), 201))
}

func TestRejectedRequestsChangeNothing(t *testing.T) {
	run(t, func(c apiClient) {
		c.createMap("a", "")
		c.expect("POST "+deployments, web, 201)
		index := c.index()
		for _, test := range []struct {
			line, body string
			code       int
			text       string
		}{
			{"POST " + configMaps, `{"metadata":{"name":"a"}}`, 409, "AlreadyExists"},
			{"POST " + configMaps, `{"metadata":{"name":"A"}}`, 422, `"field":"metadata.name"`},
			{"POST " + configMaps, `{"metadata":{"name":"b","namespace":"other"}}`, 400, "does not match the namespace"},
			{"POST " + configMaps + "?fieldValidation=Strict", `{"metadata":{"name":"b"},"date":{}}`, 400, "unknown field"},
			{"POST " + configMaps + "?dryRun=yes", `{"metadata":{"name":"b"}}`, 422, "CreateOptions"},
			{"POST " + configMaps, strings.Repeat(" ", maxBody+1), 413, "limit is 3145728"},
			{"POST /api/v1/namespaces/none/configmaps", `{"metadata":{"name":"b"}}`, 404, `namespaces \"none\" not found`},
			{"PUT " + configMaps + "/a", `{"metadata":{"name":"b"}}`, 400, "does not match the name on the URL"},
			{"PUT " + configMaps + "/b", `{"metadata":{"name":"b"}}`, 404, "NotFound"},
			{"PUT " + configMaps + "/a", `{"metadata":{"name":"a","resourceVersion":"1"}}`, 409, "has been modified"},
			{"PATCH " + configMaps + "/a", `{`, 400, "BadRequest"},
			{"PATCH " + configMaps + "/a", `{"data":1}`, 422, `"field":"patch"`},
			{"PATCH " + deployments + "/web/scale", `{"spec":{"replicas":-1}}`, 422, "spec.replicas"},
			{"PATCH " + deployments + "/web/status", `{}`, 405, "read-only"},
			{"DELETE " + configMaps + "/a", `{"preconditions":{"uid":"x"}}`, 409, "UID in the precondition"},
			{"DELETE /api/v1/namespaces/default", "", 403, "may not be deleted"},
			{"GET " + configMaps + "?fieldSelector=data.k=1", "", 400, "field label not supported"},
			{"GET " + configMaps + "?continue=x", "", 400, "continue"},
			{"GET " + configMaps + "?resourceVersion=99999999", "", 504, "Too large resource version"},
			{"POST /apis/apps/v1/namespaces/default/replicasets", `{}`, 405, "read-only"},
			{"POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{}`, 400, "no custom resources"},
			{"GET /apis/example.com/v1/widgets", "", 404, "custom resource"},
		} {
			c.expect(test.line, test.body, test.code, test.text, `"kind":"Status"`)
		}
		c.with("Impersonate-User", "bob").expect("GET "+configMaps, "", 403, "impersonation")
		c.as("").expect("GET "+configMaps, "", 401)

		t.Log("neither do dry runs and writes of the same content")
		c.expect("POST "+configMaps+"?dryRun=All", `{"metadata":{"generateName":"b-"}}`, 201, `"name":"b-`, "!resourceVersion")
		c.expect("DELETE "+configMaps+"/a?dryRun=All", "", 200)
		c.expect("PATCH "+deployments+"/web?dryRun=All", `{"spec":{"replicas":9}}`, 200, `"replicas":9`, `"unavailableReplicas":2`)
		c.expect("PATCH "+configMaps+"/a", `{"data":{"k":"1"}}`, 200)
		c.expect("PUT "+deployments+"/web", c.expect("GET "+deployments+"/web", "", 200).Body.String(), 200)
		if c.index() != index {
			t.Errorf("%d entries were written", c.index()-index)
		}
	})
}

func TestPatches(t *testing.T) {
	run(t, func(c apiClient) {
		const a = "PATCH " + configMaps + "/a"
		apply := c.with("Content-Type", "application/apply-patch+yaml")
		const config = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: "
		apply.expect(a+"?fieldManager=helm", config+"{k: one, old: x}", 201)
		apply.expect(a+"?fieldManager=helm", config+"{k: one}", 200, "!old")
		index := c.index()
		time.Sleep(time.Minute)
		if apply.expect(a+"?fieldManager=helm", config+"{k: one}", 200); c.index() != index {
			t.Error("a repeated apply was written")
		}
		apply.expect(a+"?fieldManager=other", config+"{k: two}", 409, `conflict with \"helm\"`)
		apply.expect(a+"?fieldManager=other&force=true", config+"{k: two}", 200, `"k":"two"`)
		c.with("Content-Type", "application/json-patch+json").expect(a, `[{"op":"move","from":"/data/k","path":"/data/j"}]`, 200, `"data":{"j":"two"}`)
		if w := c.expect(a, `{"date":1}`, 200); !strings.Contains(w.Header().Get("Warning"), "unknown field") {
			t.Errorf("the warnings are %q", w.Header().Values("Warning"))
		}

		c.expect("POST "+deployments, web, 201)
		c.with("Content-Type", "application/strategic-merge-patch+json").expect("PATCH "+deployments+"/web",
			`{"spec":{"template":{"spec":{"containers":[{"name":"web","args":["-v"]}]}}}}`, 200, `"image":"nginx","args":["-v"]`, `"generation":2`)
		c.expect("PATCH "+deployments+"/web/scale", `{"spec":{"replicas":5}}`, 200, `"kind":"Scale"`, `"selector":"app=web"`)
		if n := c.daemon.services["default_web"].GetSpec().GetReplicated().GetReplicas(); n != 5 {
			t.Errorf("the service has %d replicas, want 5", n)
		}
	})
}

func TestWriteThroughAnotherManager(t *testing.T) {
	run(t, func(c apiClient) {
		created := c.createMap("a", "")
		interfere := func() error {
			return c.daemon.write(&kubepb.WriteDocumentsRequest{Stack: "default", Index: c.daemon.index, Put: []*clusterpb.Document{{
				Resource: "configmaps", Name: "a",
				Content: fmt.Appendf(nil, `{"metadata":{"name":"a","namespace":"default","uid":%q},"data":{"theirs":"1"}}`, created.UID),
			}}}, &kubepb.WriteDocumentsResponse{})
		}
		c.daemon.beforeWrite = interfere
		patched := decode[corev1.ConfigMap](t, c.expect("PATCH "+configMaps+"/a", `{"data":{"ours":"1"}}`, 200, `"ours":"1","theirs":"1"`))
		c.daemon.beforeWrite = interfere
		c.expect("PUT "+configMaps+"/a", fmt.Sprintf(`{"metadata":{"name":"a","resourceVersion":%q}}`, patched.ResourceVersion), 409)

		c.daemon.beforeWrite = func() error { return errdefs.ErrUnavailable }
		if w := c.expect("DELETE "+configMaps+"/a", "", 503); w.Header().Get("Retry-After") == "" {
			t.Error("Retry-After is missing")
		}
		c.daemon.beforeWrite = func() error { return fmt.Errorf("port 30080/tcp is in use: %w", errdefs.ErrAlreadyExists) }
		c.expect("POST /api/v1/namespaces/default/services", `{"metadata":{"name":"s"},"spec":{"type":"NodePort","ports":[{"port":80,"nodePort":30080}]}}`,
			422, `"field":"spec.ports[0].nodePort"`)
	})
}

func TestPagesShowOneState(t *testing.T) {
	run(t, func(c apiClient) {
		for _, name := range []string{"a", "b", "c"} {
			c.createMap(name, `,"labels":{"x":"y"}`)
		}
		const list = "GET " + configMaps + "?labelSelector=x&limit=2"
		first := decode[corev1.ConfigMapList](t, c.expect(list, "", 200, `"name":"b"`, `!"name":"c"`))
		c.expect("DELETE "+configMaps+"/c", "", 200)
		c.createMap("d", `,"labels":{"x":"y"}`)
		c.expect(list+"&continue="+first.Continue, "", 200, `"name":"c"`, `!"name":"b"`, `!"name":"d"`, "!continue")

		table := decode[metav1.Table](t, c.with("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io").expect(list, "", 200, "PartialObjectMetadata", `!"k":"1"`))
		if len(table.Rows) != 2 || table.Rows[1].Cells[0] != "b" || len(table.Rows[1].Cells) != len(table.ColumnDefinitions) {
			t.Errorf("the table is %+v", table)
		}
	})
}

// events returns the types and names of the events that arrived since the last call.
func events(t *testing.T, w *httptest.ResponseRecorder) string {
	t.Helper()
	synctest.Wait()
	var all []string
	for decoder := json.NewDecoder(w.Body); decoder.More(); {
		var event struct {
			Type   string
			Object metav1.PartialObjectMetadata
		}
		if err := decoder.Decode(&event); err != nil {
			t.Fatal(err)
		}
		all = append(all, strings.TrimSpace(event.Type+" "+event.Object.Name+event.Object.Annotations[metav1.InitialEventsAnnotationKey]))
	}
	return strings.Join(all, ", ")
}

func TestWatch(t *testing.T) {
	run(t, func(c apiClient) {
		c.createMap("a", `,"labels":{"x":"y"}`)
		c.createMap("b", "")
		w := c.as("viewer").send("GET "+configMaps+"?watch=1&labelSelector=x&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan", "")
		check := func(want string) {
			t.Helper()
			if got := events(t, w); got != want {
				t.Errorf("the events are %q, want %q", got, want)
			}
		}
		check("ADDED a, BOOKMARK true")
		c.expect("PATCH "+configMaps+"/b", `{"metadata":{"labels":{"x":"y"}}}`, 200)
		c.expect("PATCH "+configMaps+"/b", `{"data":{"k":"2"}}`, 200)
		c.expect("PATCH "+configMaps+"/a", `{"metadata":{"labels":null}}`, 200)
		check("ADDED b, MODIFIED b, DELETED a")
		c.createMap("unselected", "")
		time.Sleep(checkInterval)
		check("BOOKMARK")

		c.daemon.revoked = "viewer"
		c.commit(&kubepb.FollowDocumentsResponse{UsersChanged: true})
		c.expect("DELETE "+configMaps+"/b", "", 200)
		check("ERROR")
		c.expect("GET "+configMaps+"?watch=1&resourceVersion=5", "", 200, `"code":410`)
	})
}

func TestScopes(t *testing.T) {
	run(t, func(c apiClient) {
		const secrets = "/api/v1/namespaces/shop/secrets"
		shop, viewer := c.as("deployer,stack=shop"), c.as("viewer")
		shop.expect("GET /api/v1/namespaces/shop", "", 404)
		shop.expect("POST /api/v1/namespaces", `{"metadata":{"name":"shop"}}`, 201)
		shop.expect("POST /api/v1/namespaces", `{"metadata":{"name":"default"}}`, 403)
		shop.expect("POST "+secrets, `{"metadata":{"name":"s"},"stringData":{"k":"v"}}`, 201)
		shop.expect("GET /api/v1/namespaces", "", 200, `"shop"`, `!"default"`)
		shop.expect("GET "+pods, "", 403, `User \"alice\" cannot list resource \"pods\" in API group \"\" in the namespace \"default\"`)
		shop.expect("GET /api/v1/pods", "", 403)
		for _, line := range []string{"GET " + secrets, "GET " + secrets + "/s", "GET " + secrets + "?watch=1", "PATCH " + secrets + "/s", "DELETE " + secrets + "?dryRun=All"} {
			viewer.expect(line, "{}", 403)
		}
		viewer.expect("PATCH /api/v1/namespaces/shop", "{}", 403)

		for attributes, allowed := range map[string]bool{
			`"verb":"create","resource":"deployments","group":"apps","namespace":"shop"`: true,
			`"verb":"create","resource":"pods","subresource":"exec","namespace":"shop"`:  true,
			`"verb":"list","resource":"nodes","namespace":"default"`:                     true,
			`"verb":"list","resource":"pods","namespace":"default"`:                      false,
			`"verb":"list","resource":"pods"`:                                            false,
			`"verb":"patch","resource":"nodes"`:                                          false,
			`"verb":"*","resource":"*","namespace":"shop"`:                               false,
		} {
			shop.expect("POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews", `{"spec":{"resourceAttributes":{`+attributes+`}}}`, 201, fmt.Sprint(`"allowed":`, allowed))
		}
		viewer.expect("POST /apis/authorization.k8s.io/v1/selfsubjectrulesreviews", `{"spec":{"namespace":"shop"}}`, 201, `"pods/log"`, "!secrets", "!delete")
	})
}

func TestPausedTemplateIsAuthorized(t *testing.T) {
	run(t, func(c apiClient) {
		c.expect("POST "+deployments, web, 201)
		const patch = `{"spec":{"paused":true,"template":{"spec":{"hostPID":%t,"hostname":"a"}}}}`
		c.as("deployer").expect("PATCH "+deployments+"/web", fmt.Sprintf(patch, true), 403, "needs the role admin")
		c.as("deployer").expect("PATCH "+deployments+"/web", fmt.Sprintf(patch, false), 200, `"paused":true`)
	})
}

func TestFinalizersAndDependents(t *testing.T) {
	run(t, func(c apiClient) {
		owned := func(owner corev1.ConfigMap) string {
			return fmt.Sprintf(`,"ownerReferences":[{"apiVersion":"v1","kind":"ConfigMap","name":%q,"uid":%q}]`, owner.Name, owner.UID)
		}
		c.createMap("grandchild", owned(c.createMap("child", owned(c.createMap("parent", `,"finalizers":["example.com/keep"]`)))))
		c.expect("DELETE "+configMaps+"/parent", "", 200, "deletionTimestamp")
		c.expect("GET "+configMaps, "", 200, `"name":"grandchild"`, "deletionTimestamp")
		c.expect("PATCH "+configMaps+"/parent", `{"metadata":{"finalizers":null}}`, 200)
		c.expect("GET "+configMaps, "", 200, "!parent", "!child")

		c.createMap("orphan", owned(c.createMap("parent", "")))
		c.expect("DELETE "+configMaps+"/parent", `{"propagationPolicy":"Orphan"}`, 200)
		c.expect("GET "+configMaps+"/orphan", "", 200, `!"name":"parent"`)
	})
}

func TestEvictionRespectsBudget(t *testing.T) {
	run(t, func(c apiClient) {
		c.expect("POST "+deployments, web, 201)
		c.expect("POST /apis/policy/v1/namespaces/default/poddisruptionbudgets", `{"metadata":{"name":"web"},"spec":{"minAvailable":1,"selector":{}}}`, 201)
		c.daemon.start("default_web", 1)
		c.daemon.start("default_web", 2)
		list := decode[corev1.PodList](t, c.expect("GET "+pods+"?fieldSelector=status.phase=Running", "", 200))
		if len(list.Items) != 2 {
			t.Fatalf("%d pods are running, want 2", len(list.Items))
		}
		for i, code := range []int{201, 429} {
			name := list.Items[i].Name
			c.expect("POST "+pods+"/"+name+"/eviction", fmt.Sprintf(`{"metadata":{"name":%q}}`, name), code)
		}
		last := pods + "/" + list.Items[1].Name
		c.expect("PATCH "+last, `{"spec":{"hostname":"x"}}`, 403, "template")
		c.expect("DELETE "+last, "", 200)
		c.expect("GET "+last, "", 200, "deletionTimestamp")
	})
}

// TestFinishedJob deletes the pod of a finished Job, and waits for the Job to expire.
func TestFinishedJob(t *testing.T) {
	run(t, func(c apiClient) {
		const jobs = "/apis/batch/v1/namespaces/default/jobs"
		c.expect("POST "+jobs, `{"metadata":{"name":"once"},"spec":{"ttlSecondsAfterFinished":60,
			"template":{"spec":{"restartPolicy":"Never","containers":[{"name":"c","image":"busybox"}]}}}}`, 201)
		time.Sleep(time.Hour)
		synctest.Wait()
		for _, svc := range c.daemon.services {
			svc.Job = &clusterpb.JobStatus{Runs: []*clusterpb.JobRun{{Number: 1, State: clusterpb.JobRun_STATE_COMPLETED, StartedAt: timestamppb.Now(), EndedAt: timestamppb.Now()}}}
			task := c.daemon.start(svc.GetId(), 1)
			task.Run, task.Status.State = 1, lifecycle.Complete
			c.commit(&kubepb.FollowDocumentsResponse{Services: []*clusterpb.Service{svc}, Tasks: []*clusterpb.Task{task}})
		}
		synctest.Wait()
		c.expect("DELETE "+pods+"?fieldSelector=status.phase=Succeeded", "", 200, "once-11111111")
		c.expect("GET "+pods, "", 200, "!once")
		time.Sleep(59 * time.Second)
		c.expect("GET "+jobs+"/once", "", 200, `"type":"Complete"`, `"succeeded":1`)
		time.Sleep(2 * janitorInterval)
		c.expect("GET "+jobs+"/once", "", 404)
	})
}

func TestDeletedClaimReturnsWithItsPod(t *testing.T) {
	run(t, func(c apiClient) {
		const claim = "/api/v1/namespaces/default/persistentvolumeclaims/data-web-0"
		c.expect("POST /apis/apps/v1/namespaces/default/statefulsets", strings.Replace(web, `"replicas":2`, `"volumeClaimTemplates":[
			{"metadata":{"name":"data"},"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"}}}}]`, 1), 201)
		c.daemon.start("default_web_sts", 1)
		old := decode[corev1.PersistentVolumeClaim](t, c.expect("DELETE "+claim, "", 200))
		paused := &clusterpb.Volume{Id: "default_data-web-0", Policy: &clusterpb.VolumePolicy{Availability: volume.Pause}}
		c.commit(&kubepb.FollowDocumentsResponse{Volumes: []*clusterpb.Volume{paused}})
		time.Sleep(time.Minute + janitorInterval/2)
		c.expect("GET "+claim, "", 404)

		t.Log("the cluster removes the volume when the old pod has stopped")
		c.commit(&kubepb.FollowDocumentsResponse{GoneVolumes: []string{paused.GetId()}})
		time.Sleep(janitorInterval)
		c.expect("GET "+claim, "", 200, "!"+string(old.UID))
		awaitJanitor() // provisions the new claim
		index := c.index()
		if time.Sleep(time.Minute); c.index() != index {
			t.Error("the StatefulSet was written again")
		}
	})
}

// TestDiscoveredListsAreServed lists every resource that discovery offers, as whole objects and as a table.
func TestDiscoveredListsAreServed(t *testing.T) {
	run(t, func(c apiClient) {
		paths := []string{"/api/v1"}
		for _, group := range decode[metav1.APIGroupList](t, c.expect("GET /apis", "", 200)).Groups {
			for _, version := range group.Versions {
				paths = append(paths, "/apis/"+version.GroupVersion)
			}
		}
		for _, path := range paths {
			for _, r := range decode[metav1.APIResourceList](t, c.expect("GET "+path, "", 200)).APIResources {
				if slices.Contains(r.Verbs, verbWatch) {
					decode[metav1.List](t, c.expect("GET "+path+"/"+r.Name, "", 200, r.Kind+"List"))
					decode[metav1.Table](t, c.with("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io").expect("GET "+path+"/"+r.Name, "", 200, "Table"))
				}
			}
		}
		c.with("Accept", aggregatedType).expect("GET /apis", "", 200, `"subresource":"scale"`, `!"resource":"configmaps"`)
	})
}
