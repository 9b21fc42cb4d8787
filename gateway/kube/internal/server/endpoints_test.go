package server

import (
	"fmt"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

const (
	endpointsPath = "/api/v1/namespaces/default/endpoints"
	slicesPath    = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	servicesPath  = "/api/v1/namespaces/default/services"
)

// expectAddresses compares the last write's addresses to authorize, followed by the addresses of its balancers.
func (c apiClient) expectAddresses(want string) {
	c.t.Helper()
	c.change(func(d *fakeDaemon) {
		got := fmt.Sprint(d.last.GetEndpointAddresses())
		for _, b := range d.last.GetBalancers() {
			got += " " + b.GetName() + ":"
			for _, a := range b.GetAddresses() {
				got += fmt.Sprint(" ", a.GetIp(), a.GetTargets())
			}
		}
		kubetest.Equal(c.t, "addresses", got, want)
	})
}

func TestWrittenEndpoints(t *testing.T) {
	run(t, func(c apiClient) {
		c.expect("POST "+endpointsPath, `{"metadata":{"name":"db"},"subsets":[{"addresses":[{"ip":"192.0.2.1"}],
			"notReadyAddresses":[{"ip":"192.0.2.2"}],"ports":[{"name":"sql","port":5433}]}]}`, 201, `"protocol":"TCP"`)
		c.expectAddresses("[192.0.2.1 192.0.2.2]")
		c.expect("POST "+servicesPath, `{"metadata":{"name":"db"},"spec":{"ports":[{"name":"http","port":80},{"name":"sql","port":5432}]}}`, 201)
		c.expectAddresses("[] db: 192.0.2.1[0 5433]")
		c.expect("GET "+slicesPath+"?labelSelector=kubernetes.io/service-name=db", "", 200, `["192.0.2.2"],"conditions":{"ready":false}`)

		t.Log("an annotation needs no authorization of the addresses, and works as a lock")
		stale := c.expect("GET "+endpointsPath+"/db", "", 200).Body.String()
		c.expect("PATCH "+endpointsPath+"/db", `{"metadata":{"annotations":{"leader":"db-0"}}}`, 200, `"leader":"db-0"`)
		c.expectAddresses("[] db: 192.0.2.1[0 5433]")
		c.expect("PUT "+endpointsPath+"/db", stale, 409)

		t.Log("a slice belongs to the Service that its label names")
		c.expect("POST "+slicesPath, `{"metadata":{"name":"more","labels":{"kubernetes.io/service-name":"db"}},"addressType":"IPv4",
			"endpoints":[{"addresses":["192.0.2.3"]}],"ports":[{"name":"http","port":81}]}`, 201)
		c.expectAddresses("[192.0.2.3] db: 192.0.2.1[0 5433] 192.0.2.3[81 0]")
		c.expect("PATCH "+slicesPath+"/more", `{"metadata":{"labels":null}}`, 200)
		c.expectAddresses("[] db: 192.0.2.1[0 5433]")

		t.Log("a selector takes precedence, and the Endpoints end with their Service")
		c.expect("PATCH "+servicesPath+"/db", `{"spec":{"selector":{"app":"db"}}}`, 200)
		c.expectAddresses("[] db:")
		c.expect("GET "+endpointsPath+"/db", "", 200, "db-0", "!192.0.2.1")
		c.expect("DELETE "+servicesPath+"/db", "", 200)
		c.expect("GET "+endpointsPath+"/db", "", 404)
	})
}

func TestComputedEndpointsAreReadOnly(t *testing.T) {
	run(t, func(c apiClient) {
		c.expect("POST "+servicesPath, `{"metadata":{"name":"db"},"spec":{"selector":{"app":"db"},"ports":[{"port":80}]}}`, 201)
		c.expectAll(exchanges{
			{"POST " + endpointsPath, `{"metadata":{"name":"db"}}`, 409, "AlreadyExists"},
			{"PATCH " + endpointsPath + "/db", `{"metadata":{"labels":{"a":"b"}}}`, 403, "no selector"},
			{"DELETE " + endpointsPath + "/db", "", 403, "no selector"},
		})
	})
}
