package rest

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/proto/credential"
)

var someRoutes = Refuse("none", "GET /images/json", "GET /images/{name}/json", "GET /volumes", "GET /services/{id}", "GET /services/{id}/logs")

func TestFind(t *testing.T) {
	for path, want := range map[string]string{
		"/images/json":                     "GET /images/json ",
		"/v1.44/images/host:1/a/json/json": "GET /images/{name}/json host:1/a/json",
		"/volumes/":                        "GET /volumes ",
		"/services/logs":                   "GET /services/{id} logs",
		"/services/web/logs":               "GET /services/{id}/logs web",
		"/services/":                       "page not found",
		"/v/volumes":                       "page not found",
	} {
		route, name, err := Find(someRoutes, "GET", path)
		got := route.Pattern + " " + name
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}

func TestVersionOf(t *testing.T) {
	for path, want := range map[string]Version{
		"/version": MaxVersion, "/v1.24/x": 24, "/v1.51/x": 51, "/v1.41.0/x": 41,
		"/v1.23/x": 0, "/v1.52/x": 0, "/v1.4/x": 0, "/v2.30/x": 0, "/v0.30/x": 0, "/v./x": 0, "/v1.99999999999999999999/x": 0,
	} {
		if got, err := versionOf(path); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: %d, %v; want %d", path, got, err, want)
		}
	}
}

func FuzzPath(f *testing.F) {
	f.Add("/v1.44/images/a/b/json")
	f.Fuzz(func(t *testing.T, path string) {
		if v, err := versionOf(path); err == nil && (v < MinVersion || v > MaxVersion) {
			t.Errorf("version %s is served", v)
		}
		if route, name, err := Find(someRoutes, "GET", path); err == nil && (name != "") != strings.Contains(route.Pattern, "{") {
			t.Errorf("%s with the name %q", route.Pattern, name)
		}
	})
}

var bodies = map[string]string{ // body to expected error
	`{"name":"web","Mode":{"replicated":{"Replicas":18446744073709551615}}}`: "",
	`{"Old":null,"TaskTemplate":{"New":{"A":[],"B":0,"C":false,"D":""}}}`:    "",
	`{"Name":"web","version":12}`:                                            "",
	`null`:                                                                   "",
	`{"TaskTemplate":{"Networks":[{"Targets":"x"}]},"serviceId":"a"}`:        "",
	`{"Labels":{"ReadOnly":"1"},"TaskTemplate":{"ReadOnly":false}}`:          "",
	`{"TaskTemplate":{"ContainerSpec":{"cap_drop":["ALL"]}}}`:                `unknown field "TaskTemplate.ContainerSpec.cap_drop"`,
	`{"EndpointSpec":{"Ports":[{"Allow":["10.0.0.0/8"]}]}}`:                  `"Allow" may restrict access`,
	`{"Template":{"Containers":[{"User":"7"}]}}`:                             `unknown field "Template": "User" may restrict access`,
	`{"Name":1}`: "JSON: Name: expected a string, got number",
	`{} {}`:      "after top-level value",
	`[]`:         "the body: expected an object, got array",

	`{"Mode":{"Replicated":{"Replicas":-1}}}`: "Replicas: expected an unsigned 64-bit integer, got number -1",
	`{"TaskTemplate":{"Networks":{}}}`:        "Networks: expected an array, got object",
	`{"TaskTemplate":{"Networks":[1]}}`:       "TaskTemplate.Networks.0: expected an object, got number",
	`{"Labels":{"example.org/team":1}}`:       "Labels.example.org/team: expected a string, got number",
}

func TestDecodeWarnsOfUnknownFields(t *testing.T) {
	w := httptest.NewRecorder()
	c := Call{w: w, Request: httptest.NewRequest("POST", "/", strings.NewReader(
		`{"name":"web","id":"1","Empty":[],"TaskTemplate":{"Networks":[{"Targets":"x"},{"Targets":"y","Target":"z"}]}}`))}
	c.Request.Header.Set("Content-Type", jsonType)
	var spec swarm.ServiceSpec
	err := c.Decode(&spec)
	want := []string{`Unknown fields are ignored: "TaskTemplate.Networks.Targets", "id"`}
	if err != nil || spec.Name != "web" || !cmp.Equal(c.Warnings(), want) || !strings.Contains(w.Header().Get("Warning"), "Targets") {
		t.Errorf("name %q, warnings %q, header %v: %v; want %q", spec.Name, c.Warnings(), w.Header(), err, want)
	}
}

func TestUnmarshal(t *testing.T) {
	for body, want := range bodies {
		err := Unmarshal([]byte(body), new(swarm.ServiceSpec))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", body, err, want)
		}
	}
}

func FuzzUnmarshal(f *testing.F) {
	for body := range bodies {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		err := Unmarshal(body, new(swarm.ServiceSpec))
		if err == nil && !json.Valid(body) || err != nil && (ErrorOf(err).Status != 400 || strings.ContainsAny(err.Error(), "\n\x1b")) {
			t.Errorf("error %q", err)
		}
	})
}

func TestFiltersAcceptMapAndListForms(t *testing.T) {
	want := filter.Values{"label": {"a", "b=c"}}
	for _, written := range []string{`{"label":["a","b=c"]}`, `{"label":{"b=c":true,"a":true}}`} {
		if got, err := parseFilters(written); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s: %v, %v", written, got, err)
		}
	}
	for _, written := range []string{`label=a`, `{"label":"a"}`, `[]`} {
		if got, err := parseFilters(written); err == nil {
			t.Errorf("%s is read as %v", written, got)
		}
	}
}

func FuzzFilters(f *testing.F) {
	f.Add(`{"label":{"a=b":true},"id":{}}`)
	f.Fuzz(func(t *testing.T, written string) {
		filters, err := parseFilters(written)
		if err != nil {
			return
		}
		lists, _ := json.Marshal(filters)
		if again, err := parseFilters(string(lists)); err != nil || !cmp.Equal(filters, again, cmpopts.EquateEmpty()) {
			t.Errorf("%v is read back as %v, %v", filters, again, err)
		}
	})
}

func TestEmptyRegistryAuthIsIgnored(t *testing.T) {
	login := credential.Login{Username: "me", Password: "secret"}.Header()
	for header, want := range map[string]string{"": "", "e30=": "", credential.Login{ServerAddress: "example.com"}.Header(): "", login: login} {
		c := Call{Request: httptest.NewRequest("GET", "/", nil)}
		c.Request.Header.Set("X-Registry-Auth", header)
		if got, err := c.RegistryAuth(); got != want || err != nil {
			t.Errorf("%q: %q, %v; want %q", header, got, err, want)
		}
	}
}
