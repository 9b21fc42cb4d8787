package server

import (
	"slices"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

const accessReviews = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"

func TestAccessReviews(t *testing.T) {
	const scoped = "deployer,stack=shop"
	const everyone, deployers = "viewer " + scoped + " deployer admin", scoped + " deployer admin"
	run(t, func(c apiClient) {
		for _, tt := range []struct{ attributes, allowed string }{
			{"verb: get, resource: pods, subresource: log", everyone},
			{"verb: get, resource: pods, subresource: exec", deployers},
			{"verb: get, resource: pods, subresource: attach", deployers},
			{"verb: get, resource: pods, subresource: portforward", deployers},
			{"verb: get, resource: pods, subresource: proxy", ""},
			{"verb: get, resource: pods, group: apps", ""},
			{"verb: get, resource: secrets", deployers},
			{"verb: get, resource: '*'", deployers},
			{"verb: delete, resource: '*'", "admin"},
			{"verb: '*', resource: deployments, group: '*'", deployers},
			{"verb: create, resource: replicasets", ""},
			{"verb: list, resource: persistentvolumes", everyone},
			{"verb: create, resource: persistentvolumes", "admin"},
			{"verb: patch, resource: nodes", "admin"},
			{"verb: create, resource: clusterroles", "deployer admin"},
			{"verb: create, resource: namespaces", deployers},
			{"verb: get, resource: namespaces, name: other", "viewer deployer admin"},
			{"verb: delete, resource: namespaces, name: other", "deployer admin"},
			{"verb: create, resource: selfsubjectreviews", everyone},
			{"verb: create, resource: selfsubjectrulesreviews", everyone},
		} {
			allowed := slices.DeleteFunc(strings.Fields(everyone), func(grant string) bool {
				w := c.as(grant).expect("POST "+accessReviews, "spec: {resourceAttributes: {namespace: shop, "+tt.attributes+"}}", 201)
				return !decode[authorizationv1.SelfSubjectAccessReview](c.t, w).Status.Allowed
			})
			kubetest.Equal(c.t, tt.attributes, strings.Join(allowed, " "), tt.allowed)
		}
	})
}

func TestOtherReviews(t *testing.T) {
	run(t, func(c apiClient) {
		const rules, self = "POST /apis/authorization.k8s.io/v1/selfsubjectrulesreviews", "POST /apis/authentication.k8s.io/v1/selfsubjectreviews"
		c = c.as("deployer,stack=shop")
		c.expectAll(exchanges{
			{"POST " + accessReviews, "spec: {nonResourceAttributes: {verb: get}}", 201, `"allowed":true`},
			{"POST " + accessReviews, "spec: {nonResourceAttributes: {verb: post}}", 201, `"allowed":false`},
			{"POST " + accessReviews, "{}", 201, `"allowed":false`},
			{"POST " + accessReviews, "{", 400, ""},
			{rules, "spec: {namespace: shop}", 201, `["secrets"]`},
			{rules, "spec: {namespace: shop}", 201, "!limitranges"},
			{rules, "spec: {namespace: other}", 201, "!pods"},
			{rules, "{", 400, ""},
			{self, "{}", 201, `"username":"alice"`},
			{self, "{", 400, ""},
		})
		listed := c.expect(rules, "spec: {namespace: shop}", 201).Body.String()
		kubetest.Equal(c.t, "rules for autoscalers", strings.Count(listed, `["horizontalpodautoscalers"]`), 1)
		c.as("unknown").expect(self, "{}", 401)
	})
}

func TestDenialPrecedesOtherErrors(t *testing.T) {
	run(t, func(c apiClient) {
		c.createMap("a", "")
		c.as("viewer,stack=shop").expectAll(exchanges{
			{"POST " + configMaps, "metadata: {name: a}", 403, "!exists"},
			{"GET " + pods + "/a/log", "", 403, "pods/log"},
			{"GET /api/v1/pods", "", 403, "at the cluster scope"},
			{"GET " + namespaces + "/shop/pods", "", 200, ""},
			{"GET /api/v1/nodes", "", 200, `"name":"node"`},
		})
		c.as("viewer").expectAll(exchanges{{"DELETE " + configMaps + "/none", "", 403, ""}, {"GET " + namespaces, "", 200, `"name":"default"`}})
	})
}
