package translate_test

import (
	"strings"
	"testing"
)

func TestPublishedServiceBypassesIngress(t *testing.T) {
	const selector, allowList = "selector: {app: web}, ", "N/whitelist-source-range: 10.0.0.0/8"
	const http = selector + "ports: [{name: http, port: 80}]"
	for _, tt := range []struct{ name, spec, annotations, want string }{
		{"web", "type: NodePort, " + http, allowList, "port 80 of the NodePort Service web bypasses the Ingress's allow list for a.test/"},
		{"web", "type: LoadBalancer, " + http, "N/auth-url: 'http://login'", "LoadBalancer Service web bypasses the Ingress's login"},
		{"debug", "type: NodePort, " + selector + "ports: [{port: 81, targetPort: 80}]", allowList, "port 81 of the NodePort Service debug"},
		{"web", "type: NodePort, " + http, "", ""},
		{"web", "type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8], " + http, allowList, ""},
		{"debug", "type: NodePort, " + selector + "ports: [{port: 81}]", allowList, ""},
		{"debug", "type: NodePort, " + selector + "ports: [{port: 80, protocol: UDP}]", allowList, ""},
		{"debug", "type: NodePort, selector: {app: db}, ports: [{port: 80}]", allowList, ""},
	} {
		svc, route := object("v1", "Service", tt.name, "spec: {"+tt.spec+"}"), annotated("a", "/", tt.annotations)
		for _, order := range [][]string{{svc, route}, {route, svc}} {
			c := webCluster(t)
			c.put(order[0])
			c.put(order[1])
			if got := strings.Join(c.last.Warnings, " "); !strings.Contains(got, tt.want) || strings.Contains(got, "bypasses") != (tt.want != "") {
				t.Errorf("%s, then %s: got %q, want %q", order[0], order[1], got, tt.want)
			}
		}
	}
}
