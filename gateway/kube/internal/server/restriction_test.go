package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// TestIngressOfAnEarlierRelease starts with an Ingress that has an unenforced login, and an allow list without a route.
func TestIngressOfAnEarlierRelease(t *testing.T) {
	run(t, func(c apiClient) {
		const ingress, listEvents = "/apis/networking.k8s.io/v1/namespaces/default/ingresses/old", "GET /api/v1/namespaces/default/events"
		c.commit(&kubepb.FollowDocumentsResponse{Documents: []*clusterpb.Document{{
			Id: "default/ingresses/old", Stack: "default", Resource: "ingresses", Name: "old", Version: 1,
			Content: []byte(`{"apiVersion":"networking.k8s.io/v1","kind":"Ingress","metadata":{"name":"old","namespace":"default","uid":"1",
				"annotations":{"konghq.com/plugins":"key-auth","muster.ingress.kubernetes.io/allow":"10.0.0.0/8"}},
				"spec":{"rules":[{"host":"old.test"}],"defaultBackend":{"service":{"name":"web","port":{"number":80}}}}}`),
		}}})
		index := c.index()
		time.Sleep(time.Minute)
		if writes := c.index() - index; writes != 1 {
			t.Errorf("the missing route caused %d writes", writes)
		}
		c.expect(listEvents, "", 200, "RestrictionNotEnforced", "konghq.com/plugins")
		c.expect("POST /api/v1/namespaces/default/services", `{"metadata":{"name":"web"},"spec":{"ports":[{"port":80}]}}`, 201)
		labeled := c.expect("PATCH "+ingress, `{"metadata":{"labels":{"a":"b"}}}`, 200)
		if warnings := strings.Join(labeled.Header().Values("Warning"), "\n"); !strings.Contains(warnings, "not enforced") {
			t.Errorf("warnings: %s", warnings)
		}
		c.expect("PATCH "+ingress, `{"spec":{"rules":[{"host":"new.test"}]}}`, 422)
		c.expect("PATCH "+ingress, `{"metadata":{"annotations":{"konghq.com/plugins":"jwt"}}}`, 422)
		c.expect("PATCH "+ingress, `{"metadata":{"annotations":{"muster.kubernetes.io/ignore":"konghq.com/plugins"}}}`, 200)
		c.expect(listEvents, "", 200, "!RestrictionNotEnforced")
		c.expect("PATCH "+ingress, `{"metadata":{"annotations":{"muster.kubernetes.io/ignore":null}}}`, 422)
	})
}

func TestIngressGetsItsOptionsAfterAnUpgrade(t *testing.T) {
	run(t, func(c apiClient) {
		const ingresses, nginx = "/apis/networking.k8s.io/v1/namespaces/default/ingresses", "nginx.ingress.kubernetes.io/"
		manifest := func(name, annotations string) string {
			return `{"metadata":{"name":"` + name + `","annotations":{` + annotations + `}},
				"spec":{"rules":[{"host":"` + name + `.test"}],"defaultBackend":{"service":{"name":"web","port":{"number":80}}}}}`
		}
		settled := func() uint64 {
			time.Sleep(time.Minute)
			return c.index()
		}
		c.daemon.format = format.Third
		c.expect("POST /api/v1/namespaces/default/services", `{"metadata":{"name":"web"},"spec":{"ports":[{"port":80}]}}`, 201)
		c.expect("POST "+ingresses, manifest("a", `"`+nginx+`limit-rps":"1"`), 422, "until the cluster's upgrade is finalized")
		c.expect("POST "+ingresses, manifest("a", `"`+nginx+`proxy-body-size":"1m"`), 201)
		c.expect("POST "+ingresses, manifest("b", ""), 201)
		index := settled()

		c.daemon.mu.Lock()
		c.daemon.format = format.Fourth
		c.daemon.mu.Unlock()
		c.createMap("a", "") // delivers the new format
		if writes := settled() - index - 1; writes != 1 {
			t.Errorf("the upgrade caused %d writes", writes)
		}
	})
}

// TestJanitorStaysInTheNamespace starts with an Ingress of an earlier release. Its Service has the port 80, and another
// stack serves taken.test, www.a.test and *.wild.test.
func TestJanitorStaysInTheNamespace(t *testing.T) {
	const (
		path, pending = "/apis/networking.k8s.io/v1/namespaces/default/ingresses/old", "muster.kubernetes.io/pending-routes"
		listEvents    = "GET /api/v1/namespaces/default/events"
		allow, moved  = `"N/whitelist-source-range":"10.0.0.0/8"`, `"N/permanent-redirect":"https://b.org"`
		live          = `routes {host: "a.test" path: "/" port: 80 tls: TLS_OFF}`
	)
	for name, tt := range map[string]struct {
		annotations, host, backend, routes string
		// want has the number of balancers that the janitor declares, or "pending" or "no write".
		want string
	}{
		"free host":        {moved, "a.test", "missing", "", "1"},
		"taken host":       {moved, "taken.test", "missing", "", "pending"},
		"allow list":       {allow, "taken.test", "missing", "", "pending"},
		"all hosts":        {moved, "", "missing", "", "pending"},
		"below a wildcard": {moved, "a.wild.test", "missing", "", "pending"},
		"wildcard":         {moved, "*.a.test", "missing", "", "pending"},
		"www":              {`"N/from-to-www-redirect":"true"`, "a.test", "web", live, "pending"},
		"shared path":      {moved, "taken.test", "web", strings.Replace(live, "a.test", "taken.test", 1), "1"},
		"own server":       {allow + `,"N/auth-url":"http://login"`, "a.test", "missing", "", "1"},
		"outside server":   {allow + `,"N/auth-url":"http://login.other"`, "a.test", "missing", "", "pending"},
		"shadowed rule":    {allow, "a.test", "web", strings.Replace(live, "}", ` allow: "10.0.0.0/8"}`, 1), "no write"},
		"redirect to HTTPS": {
			`"N/force-ssl-redirect":"true","N/ssl-redirect":"false","muster.ingress.kubernetes.io/tls":"internal"`, "a.test", "web",
			strings.Replace(live, "TLS_OFF", "TLS_INTERNAL no_redirect: true", 1), "1",
		},
	} {
		test := func(c apiClient) {
			c.expect("POST /api/v1/namespaces/default/services", `{"metadata":{"name":"web"},"spec":{"ports":[{"port":80}]}}`, 201)
			c.change(func(d *fakeDaemon) {
				d.last = nil
				for host, stack := range map[string]string{"taken.test": "", "www.a.test": "other", "*.wild.test": "other", "a.test": "default"} {
					d.routes = append(d.routes, &controlpb.RouteView{Route: &clusterpb.HostRoute{Stack: stack, Route: &clusterpb.Route{Host: host, Path: "/b"}}})
				}
			})
			content := fmt.Appendf(nil, `{"apiVersion":"networking.k8s.io/v1","kind":"Ingress",
				"metadata":{"name":"old","namespace":"default","uid":"1","annotations":{%s}},
				"spec":{"defaultBackend":{"service":{"name":"shadowed","port":{"number":80}}},"rules":[{"host":%q,
				"http":{"paths":[{"path":"/","pathType":"Prefix","backend":{"service":{"name":%q,"port":{"number":80}}}}]}}]}}`,
				strings.ReplaceAll(tt.annotations, "N/", "nginx.ingress.kubernetes.io/"), tt.host, tt.backend)
			c.commit(&kubepb.FollowDocumentsResponse{
				Documents: []*clusterpb.Document{{Id: "default/ingresses/old", Stack: "default", Resource: "ingresses", Name: "old", Version: 1, Content: content}},
				Balancers: []*clusterpb.Balancer{kubetest.Merge(c.t, &clusterpb.Balancer{}, `spec {stack: "default" name: "web" `+tt.routes+`}`)},
			})
			time.Sleep(time.Minute)
			got := "no write"
			c.change(func(d *fakeDaemon) {
				if d.last != nil {
					got = fmt.Sprint(len(d.last.GetBalancers()))
				}
			})
			if got == "0" && strings.Contains(c.expect(listEvents, "", 200).Body.String(), pending) {
				got = "pending"
				c.expect("PATCH "+path, `{"spec":{"tls":[{}]}}`, 200, "!"+pending)
				c.expect(listEvents, "", 200, "!RestrictionNotEnforced")
				c.change(func(d *fakeDaemon) {
					kubetest.Equal(c.t, name+": balancers of the user's write", len(d.last.GetBalancers()), 1)
				})
			}
			kubetest.Equal(c.t, name, got, tt.want)
		}
		t.Run(name, func(t *testing.T) { run(t, test) })
	}
}

func TestPodSecurityLevelNeedsAWaiver(t *testing.T) {
	run(t, func(c apiClient) {
		const label, create, old = "pod-security.kubernetes.io/enforce", "POST /api/v1/namespaces", "/api/v1/namespaces/old"
		namespace := func(name, level, waived string) string {
			return fmt.Sprintf(`{"apiVersion":"v1","kind":"Namespace","metadata":{"name":%q,"labels":{%q:%q},
				"annotations":{"muster.kubernetes.io/ignore":%q,"example.com/note":"a"}}}`, name, label, level, waived)
		}
		c.expect(create, namespace("a", "baseline", ""), 422, "metadata.labels["+label+"]", "muster.kubernetes.io/ignore")
		c.expect(create, namespace("a", "baseline", label), 201)
		c.expect(create, namespace("b", "privileged", ""), 201)

		c.commit(&kubepb.FollowDocumentsResponse{Documents: []*clusterpb.Document{{
			Id: "old/namespaces/old", Stack: "old", Resource: "namespaces", Name: "old", Version: 1, Content: []byte(namespace("old", "baseline", "")),
		}}})
		c.expect("GET "+old+"/events", "", 200, "RestrictionNotEnforced", label)
		c.expect("POST "+old+"/configmaps", `{"metadata":{"name":"a"}}`, 201)
		c.expect("PATCH "+old, `{"metadata":{"labels":{"a":"b"}}}`, 200)
		c.expect("PATCH "+old, namespace("old", "restricted", ""), 422)
		c.expect("DELETE "+old, "", 200)
	})
}
