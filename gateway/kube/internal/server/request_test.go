package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

const (
	namespaces = "/api/v1/namespaces"
	metrics    = "/apis/metrics.k8s.io/v1beta1"
)

func TestPathsAndMethods(t *testing.T) {
	run(t, func(c apiClient) {
		c.createMap("a", "")
		const noPath, noMethod = "could not find the requested resource", "does not allow this method"
		c.expectAll(exchanges{
			{"GET " + namespaces + "/default/status", "", 200, `"phase":"Active"`},
			{"GET " + namespaces + "/default/services/http:web:80/proxy/a/b", "", 404, "kubectl port-forward"},
			{"POST " + namespaces + "/default/pods/web/proxy/", "", 404, `subresource \"proxy\" of pods`},
			{"GET " + namespaces + "/default/finalize", "", 404, "does not serve the subresource"},
			{"GET " + namespaces + "/default/nodes", "", 404, noPath},
			{"GET /api/v1/configmaps/a", "", 404, noPath},
			{"GET /api/v1/watch", "", 404, "not among"},
			{"GET /apis//v1/pods", "", 404, noPath},
			{"GET /other/apps/v1", "", 404, noPath},
			{"GET " + pods + "/a/log/b", "", 404, noPath},
			{"GET " + pods + "//log", "", 404, noPath},
			{"GET " + configMaps + "?watch=False", "", 200, "ConfigMapList"},
			{"GET " + configMaps + "?watch=0", "", 200, "ConfigMapList"},
			{"GET " + configMaps + "/a?watch=1", "", 200, "!ADDED"},
			{"POST /api/v1/configmaps", "", 405, noMethod},
			{"POST " + configMaps + "/a", "", 405, noMethod},
			{"PUT " + configMaps, "", 405, noMethod},
			{"PUT /api/v1/nodes", "", 405, noMethod},
			{"DELETE " + namespaces, "", 405, noMethod},
			{"DELETE /api/v1/nodes/node", "", 405, "muster node rm"},
			{"PUT " + pods + "/a/status", "", 405, "the status is read-only"},
			{"DELETE " + namespaces + "/default/limitranges/a", "", 404, "not found"},
			{"GET " + pods + "/a/log", "", 404, `pods \"a\" not found`},
			{"POST " + pods + "/a/exec", "", 400, "at least one command"},
			{"GET " + metrics + "/pods", "", 200, "PodMetricsList"},
			{"GET " + metrics + "/pods?labelSelector=!", "", 400, ""},
			{"GET " + metrics + "/namespaces/default/pods/a", "", 404, ""},
			{"GET " + metrics + "/nodes", "", 500, "not implemented"},
		})
		c.daemon.other = func(proto.Message) error { return nil }
		c.expect("GET "+metrics+"/nodes/node", "", 200, `"kind":"NodeMetrics"`, "!items")
	})
}

func TestDiscovery(t *testing.T) {
	run(t, func(c apiClient) {
		c.expectAll(exchanges{
			{"GET /", "", 200, `"/apis"`},
			{"GET /api", "", 200, `"versions":["v1"]`},
			{"GET /api/v1", "", 200, `"group":"policy","version":"v1","kind":"Eviction"`},
			{"GET /api/v1", "", 200, `"shortNames":["po"],"categories":["all"]`},
			{"GET /api/v1", "", 200, `"shortNames":["cm"]}`},
			{"GET /apis/apps/v2", "", 404, ""},
			{"GET /openapi/v3", "", 200, "apis/apps/v1"},
			{"POST /api", "", 405, ""},
		})
		kubetest.Match(c.t, "group", c.read("/apis/autoscaling"), "preferredVersion: {version: v2}, versions: [{version: v2}, {version: v1}]")
		kubetest.Match(c.t, "group", c.read("/apis/apps"), "versions: [{version: v1}]")
		w := c.with("Accept", aggregatedType).expect("GET /api", "", 200, `"scope":"Namespaced","singularResource":"pod"`, `"scope":"Cluster","singularResource":"node"`)
		kubetest.Equal(c.t, "content type", w.Header().Get("Content-Type"), aggregatedType)
		c.with("Accept", aggregatedType).expect("GET /apis/apps/v1", "", 200, "APIResourceList")
		c.with("Accept", strings.Replace(aggregatedType, "v2", "v2beta1", 1)).expect("GET /api", "", 200, "APIVersions")
	})
}

func TestHealthNeedsNoCredential(t *testing.T) {
	run(t, func(c apiClient) {
		c = c.as("")
		c.expectAll(exchanges{{"GET /readyz", "", 200, "ok"}, {"GET /version", "", 200, "+muster"}})
		c.server = New(c.daemon, c.server.log) // this server has not read the state
		c.expectAll(exchanges{{"GET /readyz", "", 503, ""}, {"GET /livez", "", 200, "ok"}})
	})
}

func TestEachClassOfRequestsHasItsOwnLimit(t *testing.T) {
	run(t, func(c apiClient) {
		limits := map[string]semaphore{
			"GET " + pods:                             c.server.reads,
			"GET " + pods + "/a":                      c.server.reads,
			"POST " + accessReviews:                   c.server.reads,
			"DELETE " + pods:                          c.server.writes,
			"GET " + pods + "/a/log":                  c.server.longRunning,
			"GET " + pods + "?watch&timeoutSeconds=1": c.server.longRunning,
		}
		for _, full := range []semaphore{c.server.reads, c.server.writes, c.server.longRunning} {
			for range cap(full) {
				full <- struct{}{}
			}
			for line, class := range limits {
				w := c.send(line, "")
				kubetest.Equal(c.t, line+" is rejected", w.Code == http.StatusTooManyRequests, class == full)
				kubetest.Equal(c.t, line+" has Retry-After", w.Header().Get("Retry-After") != "", class == full)
			}
			for range cap(full) {
				full.release()
			}
		}
	})
}

func TestWarningsAreLimited(t *testing.T) {
	r := request{w: httptest.NewRecorder()}
	for i := range 4 * maxWarnings {
		r.warn(strconv.Itoa(i / 2))
	}
	kubetest.Equal(t, "last warnings", fmt.Sprint(r.w.Header().Values("Warning")[maxWarnings-1:]), `[299 - "49" 299 - "more warnings were omitted"]`)
}

// Helm removes a failed release only if each of its objects, which may never have been created, is deleted or not found.
func TestMissingObjectOfEveryKindIsNotFound(t *testing.T) {
	run(t, func(c apiClient) {
		for _, r := range resources {
			if r.only != nil && !r.rejected {
				continue // no manifest has this kind
			}
			target := "/apis/" + r.GroupVersion().String()
			if r.Group == "" {
				target = "/api/v1"
			}
			if r.Namespaced {
				target += "/namespaces/default"
			}
			target += "/" + r.Plural
			c.expect("GET "+target+"/missing", "", 404, "NotFound")
			c.expect("GET "+target+"?fieldSelector=metadata.name=missing", "", 200)
			c.expect("DELETE "+target+"/missing", `{"propagationPolicy":"Background"}`, 404, "NotFound")
			if r.Plural != "namespaces" {
				c.as("deployer,stack=default").expect("DELETE "+target+"/missing", "", 404, "NotFound")
			}
		}
	})
}
