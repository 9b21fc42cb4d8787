package server

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func (c apiClient) read(target string) json.RawMessage {
	c.t.Helper()
	return c.expect("GET "+target, "", 200).Body.Bytes()
}

func (c apiClient) accepting(kind string) apiClient {
	return c.with("Accept", "application/json;g=meta.k8s.io;v=v1;as="+kind)
}

func TestRepresentations(t *testing.T) {
	run(t, func(c apiClient) {
		c.createMap("a", "")
		const partial = "kind: PartialObjectMetadata, metadata: {name: a}, data: null"
		for _, tt := range []struct{ kind, target, want string }{
			{"", "", "kind: ConfigMapList, items: [{kind: null, data: {}}]"},
			{"PartialObjectMetadata", "/a", partial},
			{"PartialObjectMetadataList", "", "kind: PartialObjectMetadataList, items: [{" + partial + "}]"},
			{"Table", "/a", "kind: Table, rows: [{cells: [a, 1, 0s], object: {" + partial + "}}]"},
			{"Table", "?includeObject=Object", "rows: [{object: {kind: ConfigMap, data: {}}}]"},
			{"Table", "?includeObject=None", "rows: [{object: null}]"},
			{"Table;v=v1beta1", "", "apiVersion: meta.k8s.io/v1beta1"},
			{"Tree, */*", "?includeObject=Some", "kind: ConfigMapList"},
		} {
			kubetest.Match(c.t, tt.kind+tt.target, c.accepting(tt.kind).read(configMaps+tt.target), tt.want)
		}
		c.accepting("Table").expect("GET "+configMaps+"?includeObject=Some", "", 400)
		c.accepting("Table").expect("GET "+configMaps, "", 200, "!conditions")
		c.accepting("Table;v=v2").expect("GET "+configMaps, "", 406)
		c.accepting("Table;g=other").expect("GET "+configMaps+"/a", "", 406)
		c.with("Accept", "text/html").expectAll(exchanges{
			{"GET " + configMaps + "?watch=1", "", 406, ""}, {"POST " + configMaps, "metadata: {name: b}", 406, ""},
		})
		c.expect("GET "+configMaps+"/b", "", 404)
	})
}

func TestAutoscalerIsServedInBothVersions(t *testing.T) {
	run(t, func(c apiClient) {
		const autoscalers = "/namespaces/default/horizontalpodautoscalers"
		c.create("/apis/autoscaling/v2"+autoscalers, kubetest.Manifest(c.t, kinds.HorizontalPodAutoscalers))
		c.expect("PATCH /apis/autoscaling/v1"+autoscalers+"/web", `{"spec":{"targetCPUUtilizationPercentage":7}}`, 200, `"targetCPUUtilizationPercentage":7`)
		c.expect("GET /apis/autoscaling/v2"+autoscalers, "", 200, `"averageUtilization":7`)
	})
}

func TestListOptions(t *testing.T) {
	run(t, func(c apiClient) {
		first := c.createMap("a", "").ResourceVersion
		c.create(configMaps, "metadata: {name: b}\ndata: {k: "+strings.Repeat("a", flushBytes)+"}")
		for query, want := range map[string]string{
			"limit=1":                                "items: [{}], metadata: {remainingItemCount: 1}",
			"limit=2":                                "items: [{}, {}], metadata: {continue: null}",
			"limit=1&labelSelector=!a":               "metadata: {remainingItemCount: null}",
			"limit=1&fieldSelector=metadata.name!=c": "metadata: {remainingItemCount: null}",
			"resourceVersion=" + first:               "items: [{}, {}]",
			"resourceVersionMatch=Exact&resourceVersion=" + first: "items: [{}]",
		} {
			kubetest.Match(c.t, query, c.read(configMaps+"?"+query), want)
		}
		kubetest.Match(c.t, "large table", c.accepting("Table").read(configMaps+"/b?includeObject=Object"), "rows: [{}]")
		const list = "GET " + configMaps + "?"
		page := func(token string) string {
			return list + "continue=" + base64.RawURLEncoding.EncodeToString([]byte(token))
		}
		c.expectAll(exchanges{
			{list + "limit=many", "", 400, ""},
			{list + "resourceVersion=x", "", 400, "invalid resource version"},
			{list + "resourceVersionMatch=Exact", "", 422, "ListOptions"},
			{list + "resourceVersionMatch=Exact&resourceVersion=1", "", 410, "too old resource version"},
			{page("1 a"), "", 410, "continue parameter is too old"},
			{page("0 a"), "", 400, "invalid continue token"},
			{page(first), "", 400, "invalid continue token"},
			{page(first+" a") + "&resourceVersion=1", "", 400, "not allowed when using continue"},
			{list + "watch=1&resourceVersion=x", "", 400, ""},
			{list + "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&resourceVersion=99999", "", 504, "Too large"},
		})
	})
}
