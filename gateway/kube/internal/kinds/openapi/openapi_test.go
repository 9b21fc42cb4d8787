package openapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"

	openapiv2 "github.com/google/gnostic-models/openapiv2"
	"google.golang.org/protobuf/proto"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/kube-openapi/pkg/spec3"
	protoschema "k8s.io/kube-openapi/pkg/util/proto"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func get(handler http.Handler, path, header, value string) *httptest.ResponseRecorder {
	req, response := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
	req.Header.Set(header, value)
	handler.ServeHTTP(response, req)
	return response
}

func TestV3DocumentsAreSelfContainedAndCacheable(t *testing.T) {
	handler := Handler("v1")
	var index struct {
		Paths map[string]struct{ ServerRelativeURL string }
	}
	if err := json.Unmarshal(get(handler, "/openapi/v3", "Accept", "*/*").Body.Bytes(), &index); err != nil || len(index.Paths) == 0 {
		t.Fatalf("%v: %v", index, err)
	}
	for group, link := range index.Paths {
		response := get(handler, link.ServerRelativeURL, "Accept", "*/*")
		var parsed spec3.OpenAPI
		if err := json.Unmarshal(response.Body.Bytes(), &parsed); err != nil {
			t.Fatalf("%s: %v", group, err)
		}
		for _, ref := range regexp.MustCompile(`#/components/schemas/([^"]+)`).FindAllStringSubmatch(response.Body.String(), -1) {
			if parsed.Components.Schemas[ref[1]] == nil {
				t.Errorf("%s does not define %s", group, ref[1])
			}
		}
		if again := get(handler, link.ServerRelativeURL, "If-None-Match", response.Header().Get("ETag")); again.Code != http.StatusNotModified {
			t.Errorf("%s: status %d for an unchanged document", group, again.Code)
		}
	}
}

func TestV2SupportsStrategicMerges(t *testing.T) {
	var parsed openapiv2.Document
	if err := proto.Unmarshal(get(Handler("v1"), "/openapi/v2", "Accept", v2Protobuf).Body.Bytes(), &parsed); err != nil {
		t.Fatal(err)
	}
	models, err := protoschema.NewOpenAPIData(&parsed)
	if err != nil {
		t.Fatal(err)
	}
	merged, err := strategicpatch.StrategicMergePatchUsingLookupPatchMeta(
		[]byte(`{"spec":{"containers":[{"name":"a"}]}}`), []byte(`{"spec":{"containers":[{"name":"b"}]}}`),
		strategicpatch.NewPatchMetaFromOpenAPI(models.LookupModel("io.k8s.api.core.v1.Pod")))
	if want := `{"spec":{"containers":[{"name":"b"},{"name":"a"}]}}`; string(merged) != want {
		t.Errorf("got %s, %v; want %s", merged, err, want)
	}
}

func TestSchemas(t *testing.T) {
	handler := Handler("v1")
	v2Body, v3Body := get(handler, "/openapi/v2", "Accept", "*/*").Body.Bytes(), get(handler, "/openapi/v3/api/v1", "Accept", "*/*").Body.Bytes()
	kubetest.Match(t, "v2", json.RawMessage(v2Body), `definitions: {
  io.k8s.apimachinery.pkg.util.intstr.IntOrString: {type: string, oneOf: null},
  io.k8s.api.core.v1.GRPCAction: {required: [port]},
  io.k8s.api.core.v1.Secret: {properties: {kind: {}, data: {additionalProperties: {format: byte}}}},
  io.k8s.api.core.v1.Container: {description: null, required: [name], properties: {
    args: {x-kubernetes-list-type: atomic, x-kubernetes-patch-strategy: null, x-kubernetes-patch-merge-key: null},
    env: {x-kubernetes-list-type: map, x-kubernetes-patch-strategy: merge, x-kubernetes-patch-merge-key: name}}}},
  paths: {'/api/v1/namespaces/{name}': {get: {parameters: [{required: true, type: string}]}, patch: {requestBody: null}}}`)
	kubetest.Match(t, "v3", json.RawMessage(v3Body), `components: {schemas: {
  io.k8s.apimachinery.pkg.util.intstr.IntOrString: {oneOf: [{type: integer}, {type: string}]},
  io.k8s.api.core.v1.Pod: {properties: {spec: {allOf: [{}]}}}}},
  paths: {'/api/v1/nodes/{name}': {patch: null},
    '/api/v1/namespaces/{name}': {patch: {requestBody: {}, parameters: [{name: dryRun, required: null, schema: {}}, {}, {}, {}, {}]}}}`)
	kubetest.Equal(t, "v3 has descriptions", bytes.Contains(v3Body, []byte("Pod is a collection of containers")), true)
}
