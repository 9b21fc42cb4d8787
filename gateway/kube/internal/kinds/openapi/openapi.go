// Package openapi generates the OpenAPI documents of the served resources from their Go types.
//
// The documents have complete schemas, but only the operations that clients inspect: kubectl finds a resource's kind
// through its GET operation, and the supported patch types and query parameters through its PATCH operation.
package openapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	openapiv2 "github.com/google/gnostic-models/openapiv2"
	"google.golang.org/protobuf/proto"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/muster/muster/gateway/kube/internal/kinds"
)

const (
	kindExtension = "x-kubernetes-group-version-kind"
	v2Protobuf    = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
)

// Handler serves GET /openapi/v2, /openapi/v3 and the paths below /openapi/v3. version is the server's gitVersion.
// Each document is generated on its first request.
func Handler(version string) http.Handler {
	type link struct {
		URL string `json:"serverRelativeURL"`
	}
	groups, links := map[string][]kinds.Resource{}, map[string]link{}
	for _, r := range kinds.All() {
		groups[prefix(r)] = append(groups[prefix(r)], r)
	}
	mux := http.NewServeMux()
	for group, resources := range groups {
		links[group] = link{"/openapi/v3/" + group}
		mux.Handle("GET "+links[group].URL, lazy("application/json", func() ([]byte, error) { return v3(version, resources) }))
	}
	mux.Handle("GET /openapi/v3", lazy("application/json", func() ([]byte, error) {
		return json.Marshal(map[string]map[string]link{"paths": links})
	}))
	asJSON := lazy("application/json", func() ([]byte, error) { return v2(version) })
	asProtobuf := lazy(v2Protobuf, func() ([]byte, error) { return v2AsProtobuf(version) })
	mux.HandleFunc("GET /openapi/v2", func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Vary", "Accept")
		if strings.Contains(req.Header.Get("Accept"), "protobuf") {
			asProtobuf(w, req)
		} else {
			asJSON(w, req)
		}
	})
	return mux
}

// lazy serves the result of build, which it calls once. The ETag lets kubectl reuse its cached copy.
func lazy(contentType string, build func() ([]byte, error)) http.HandlerFunc {
	var etag string
	content := sync.OnceValues(func() ([]byte, error) {
		data, err := build()
		etag = fmt.Sprintf(`"%x"`, sha256.Sum256(data))
		return data, err
	})
	return func(w http.ResponseWriter, req *http.Request) {
		data, err := content()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", contentType)
		w.Header().Set("Cache-Control", "no-cache, private")
		w.Header().Set("ETag", etag)
		http.ServeContent(w, req, "", time.Time{}, bytes.NewReader(data))
	}
}

type (
	// document has the members of both OpenAPI versions.
	document struct {
		Swagger     string                             `json:"swagger,omitempty"`
		OpenAPI     string                             `json:"openapi,omitempty"`
		Info        map[string]string                  `json:"info"`
		Paths       map[string]map[string]operation    `json:"paths"`
		Definitions map[string]*spec.Schema            `json:"definitions,omitempty"`
		Components  map[string]map[string]*spec.Schema `json:"components,omitempty"`
	}
	operation struct {
		Kind        metav1.GroupVersionKind      `json:"x-kubernetes-group-version-kind"`
		Parameters  []parameter                  `json:"parameters,omitempty"`
		Consumes    []types.PatchType            `json:"consumes,omitempty"`
		RequestBody *requestBody                 `json:"requestBody,omitempty"`
		Responses   map[string]map[string]string `json:"responses"`
	}
	parameter struct {
		Name     string       `json:"name"`
		In       string       `json:"in"`
		Required bool         `json:"required,omitempty"`
		Type     string       `json:"type,omitempty"`
		Schema   *spec.Schema `json:"schema,omitempty"`
	}
	requestBody struct {
		Content map[types.PatchType]struct{} `json:"content"`
	}
)

func v3(version string, resources []kinds.Resource) ([]byte, error) {
	d := newDocument(version, resources, true)
	d.OpenAPI, d.Components = "3.0.0", map[string]map[string]*spec.Schema{"schemas": generate(resources, true)}
	return json.Marshal(d)
}

func v2(version string) ([]byte, error) {
	d := newDocument(version, kinds.All(), false)
	d.Swagger, d.Definitions = "2.0", Models()
	return json.Marshal(d)
}

// v2AsProtobuf returns the encoding that kubectl requests to validate a List, and that Helm 3 always requests.
func v2AsProtobuf(version string) ([]byte, error) {
	data, err := v2(version)
	if err != nil {
		return nil, err
	}
	parsed, err := openapiv2.ParseDocument(data)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(parsed)
}

func newDocument(version string, resources []kinds.Resource, isV3 bool) document {
	d := document{Info: map[string]string{"title": "muster", "version": version}, Paths: map[string]map[string]operation{}}
	parameters := func(in string, names ...string) (list []parameter) {
		for _, name := range names {
			p := parameter{Name: name, In: in, Required: in == "path", Type: "string"}
			if isV3 {
				p.Type, p.Schema = "", spec.StringProperty()
			}
			list = append(list, p)
		}
		return list
	}
	for _, r := range resources {
		url, variables := path.Join("/", prefix(r), r.Plural, "{name}"), []string{"name"}
		if r.Namespaced {
			url, variables = path.Join("/", prefix(r), "namespaces/{namespace}", r.Plural, "{name}"), []string{"name", "namespace"}
		}
		get := operation{
			Kind:       metav1.GroupVersionKind(r.GroupVersionKind),
			Parameters: parameters("path", variables...),
			Responses:  map[string]map[string]string{"200": {"description": "OK"}},
		}
		d.Paths[url] = map[string]operation{"get": get}
		if !r.ReadOnly {
			d.Paths[url]["patch"] = patchOperation(get, parameters("query", "dryRun", "fieldManager", "fieldValidation", "force"), isV3)
		}
	}
	return d
}

func patchOperation(op operation, query []parameter, isV3 bool) operation {
	op.Parameters = append(query, op.Parameters...)
	patchTypes := []types.PatchType{types.JSONPatchType, types.MergePatchType, types.StrategicMergePatchType, types.ApplyYAMLPatchType}
	if !isV3 {
		op.Consumes = patchTypes
		return op
	}
	op.RequestBody = &requestBody{Content: map[types.PatchType]struct{}{}}
	for _, patchType := range patchTypes {
		op.RequestBody.Content[patchType] = struct{}{}
	}
	return op
}

// prefix returns the path of r's API group and version, without a leading slash.
func prefix(r kinds.Resource) string {
	if r.Group == "" {
		return "api/" + r.Version
	}
	return "apis/" + r.GroupVersion().String()
}
