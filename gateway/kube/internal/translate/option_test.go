package translate_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	basicAuth = "N/auth-type: basic, N/auth-secret: users"
	hash      = "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
)

// expand replaces the abbreviations N/ and M/ with the prefixes of ingress-nginx's and muster's annotations.
func expand(s string) string {
	return strings.NewReplacer("N/", "nginx.ingress.kubernetes.io/", "M/", "muster.ingress.kubernetes.io/").Replace(s)
}

// annotated returns an Ingress that sends a path of a.test to the Service "web".
func annotated(name, path, annotations string) string {
	return ingress(name+", annotations: {"+expand(annotations)+"}",
		"rules: [{host: a.test, http: {paths: [{path: "+path+", pathType: Prefix, backend: WEB}]}}]")
}

func webCluster(t *testing.T) *cluster {
	t.Helper()
	c := newCluster(t)
	c.put(object("v1", "Service", "web", "spec: {selector: {app: web}, ports: [{name: http, port: 80}]}"))
	return c
}

func users(data string) string { return object("v1", "Secret", "users", "stringData: {"+data+"}") }

// served returns the routes of the last write, without their common fields and the hashes of secrets.
func (c *cluster) served() string {
	return regexp.MustCompile(`host=|path=|,port=80|,tls=off|\.pwd\.\w+`).ReplaceAllString(routes(c.last.Request), "")
}

func (c *cluster) rejects(manifest string, parts ...string) {
	c.t.Helper()
	got := fmt.Sprint(c.try(manifest))
	for _, part := range parts {
		if !strings.Contains(got, expand(part)) {
			c.t.Errorf("%s:\n got %s\nwant an error with %s", manifest, got, part)
		}
	}
}

func TestOptionAnnotations(t *testing.T) {
	const cors = `,"response-header=Access-Control-Allow-Headers: DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,` +
		`Cache-Control,Content-Type,Range,Authorization"`
	for annotations, want := range map[string]string{
		basicAuth + ", N/auth-realm: Staff only":                                ",basic-auth=shop_users,realm=Staff only",
		"N/auth-type: basic, N/auth-secret: shop/users":                         ",basic-auth=shop_users",
		"M/basic-auth: users, M/realm: a":                                       ",basic-auth=shop_users,realm=a",
		"N/auth-url: 'http://a.b.svc.cluster.local:81/x?y', N/auth-method: GET": ",forward-auth=http://a.b.svc.cluster.local:81/x?y",
		"N/auth-url: 'http://a.b:81/x', N/satisfy: all":                         ",forward-auth=http://a.b.svc:81/x",
		"M/forward-auth: 'http://a/x', M/auth-headers: 'A, B'":                  ",forward-auth=http://a.shop.svc/x,auth-headers=A,auth-headers=B",
		"N/auth-url: 'https://b.org/x', N/auth-response-headers: 'A,B', N/auth-signin: 'https://b.org/in?a=b&rd=$scheme://$host$request_uri'": "" +
			",forward-auth=https://b.org/x,auth-headers=A,auth-headers=B,auth-signin=https://b.org/in?a=b",

		"N/upstream-vhost: b.test, N/x-forwarded-prefix: /x": ",request-header=Host: b.test",
		"N/rewrite-target: /app, N/x-forwarded-prefix: /x, muster.kubernetes.io/ignore: N/rewrite-target": "" +
			",request-header=X-Forwarded-Prefix: /x",
		`N/configuration-snippet: "more_set_headers 'A: b; c' 'Server:'; # note\nadd_header D e always;\nproxy_set_header F 'g h';` +
			`proxy_set_header Upgrade $http_upgrade;"`: ",request-header=F: g h,response-header=A: b; c,response-header=Server:,response-header=D: e",
		`M/hsts: 'true', M/response-header: "A: b\nC: d\n", M/cors: 'https://b.org, https://c.org'`: "" +
			",response-header=A: b,response-header=C: d,hsts=true,cors=https://b.org,cors=https://c.org",

		"N/enable-cors: 'false', N/cors-allow-origin: 'https://b.org', N/cors-max-age: '1'": "",
		"N/enable-cors: 'true'": `,"response-header=Access-Control-Allow-Methods: GET, PUT, POST, DELETE, PATCH, OPTIONS"` + cors +
			",response-header=Access-Control-Max-Age: 1728000,response-header=Access-Control-Allow-Credentials: true,cors=*",
		"N/enable-cors: 'true', N/cors-allow-origin: 'https://b.org, https://*.c.org', N/cors-allow-methods: GET, N/cors-max-age: '1', " +
			"N/cors-allow-credentials: 'false', N/cors-expose-headers: A": cors + ",response-header=Access-Control-Allow-Methods: GET" +
			",response-header=Access-Control-Expose-Headers: A,response-header=Access-Control-Max-Age: 1,cors=https://b.org,cors=https://*.c.org",

		"N/permanent-redirect: 'https://b.org/x'":                                              ",redirect-to=https://b.org/x,redirect-status=301",
		"N/permanent-redirect: 'https://b.org/$request_uri', N/permanent-redirect-code: '308'": ",redirect-to=https://b.org/app/*,redirect-status=308",
		"N/permanent-redirect: 'https://b.org', N/temporal-redirect: 'https://c.org'":          ",redirect-to=https://c.org,redirect-status=302",
		"N/temporal-redirect: 'https://c.org', N/temporal-redirect-code: '307'":                ",redirect-to=https://c.org,redirect-status=307",
		"M/redirect-to: b.org": ",redirect-to=https://b.org/*",
		"N/app-root: /app, M/allow: 10.0.0.0/8": ",allow=10.0.0.0/8\n" +
			"a.test,/,exact=true,allow=10.0.0.0/8,redirect-to=/app,redirect-status=302",
		"N/from-to-www-redirect: 'true'": "\nwww.a.test,/,redirect=false,redirect-to=http://a.test/*",
		"N/from-to-www-redirect: 'true', M/tls: internal": ",tls=internal\n" +
			"www.a.test,/,tls=internal,redirect=false,redirect-to=https://a.test/*",
		"N/force-ssl-redirect: 'true', N/ssl-redirect: 'false', M/tls: internal": ",tls=internal",

		"N/proxy-body-size: 8M":                                   ",max-body=8m",
		"N/proxy-body-size: '0', N/limit-rps: ''":                 "",
		"N/proxy-body-size: 1m, M/max-body: 2m":                   ",max-body=2m",
		"N/limit-rps: '10'":                                       ",rate-limit=10/s,rate-burst=50",
		"N/limit-rpm: '10', N/limit-burst-multiplier: '2'":        ",rate-limit=10/m,rate-burst=20",
		"N/limit-rps: '1', N/limit-rpm: '100'":                    ",rate-limit=1/s,rate-burst=5",
		"N/limit-rps: '10', N/limit-rpm: '100'":                   ",rate-limit=100/m,rate-burst=500",
		"N/proxy-read-timeout: '5'":                               ",timeout=5s",
		"N/proxy-send-timeout: '5'":                               ",timeout=1m0s",
		"N/proxy-read-timeout: '5', N/proxy-send-timeout: '3600'": ",timeout=1h0m0s",
	} {
		c := webCluster(t)
		c.put(users("auth: 'ann:" + hash + "'"))
		c.put(annotated("a", "/app", annotations))
		kubetest.Equal(t, annotations, c.served(), "a.test,/app"+want)
	}
}

// The first annotation of each case is the invalid one.
func TestInvalidOptionAnnotations(t *testing.T) {
	const server = ", N/auth-url: 'http://login/auth'"
	for _, annotations := range []string{
		"N/auth-type: digest, N/auth-secret: users", "N/auth-type: basic", "N/auth-secret: users", "N/auth-secret: other/users, N/auth-type: basic",
		"N/auth-secret-type: list, " + basicAuth, "N/satisfy: any, " + basicAuth, "N/auth-url: 'http://login', " + basicAuth,
		"N/auth-url: ''", "M/basic-auth: ''", "N/auth-url: /auth", "N/auth-url: 'https://$service_name/auth'", "N/auth-url: 'http://localhost/a'",
		"N/auth-url: 'https://$host/auth?u=$remote_user'", "M/forward-auth: 'http://other'" + server, "N/auth-method: POST" + server,
		"N/auth-signin: 'https://b.org/?u=$uri'" + server, "N/auth-signin: /login", "N/auth-response-headers: 'A:'" + server,
		"N/custom-headers: other/headers", "N/upstream-vhost: $service_name", "N/upstream-vhost: a b",
		"N/configuration-snippet: 'add_header A $b;'", "N/configuration-snippet: 'add_header A b; deny all;'",
		"N/configuration-snippet: 'add_header A b; deny all'", "N/configuration-snippet: 'add_header Content-Length 1;'",
		"N/permanent-redirect: 'https://$host/new'", "N/permanent-redirect: 'https://a.test$request_uri'", "N/temporal-redirect: b.org",
		"N/force-ssl-redirect: 'true'", "N/force-ssl-redirect: 'yes', N/ssl-redirect: 'false', M/tls: internal",
		"N/limit-rps: '-1'", "N/limit-burst-multiplier: x", "M/rate-burst: '1'", "M/max-body: large",
		"N/configuration-snippet: 'add_header Set-Cookie a=b always;'", "N/configuration-snippet: 'add_header vary Origin;'",
		"N/configuration-snippet: 'add_header Link a;'", "N/configuration-snippet: 'add_header Content-Security-Policy a always;'",
		"N/configuration-snippet: 'add_header Cache-Control public;'", "N/configuration-snippet: 'add_header Expires a;'",
	} {
		key, _, _ := strings.Cut(annotations, ":")
		webCluster(t).rejects(annotated("a", "/app", annotations), "metadata.annotations["+key+"]")
	}
}

// The first annotation of each case is the invalid one.
func TestInvalidTuningAnnotationsAreIgnored(t *testing.T) {
	const cors = ", N/enable-cors: 'true'"
	for annotations, want := range map[string]string{
		"N/cors-allow-origin: $http_origin" + cors:                                "",
		"N/cors-allow-origin: 'https://b.org, capacitor://localhost'" + cors:      "",
		"N/cors-allow-origin: 'https://b.org/'" + cors:                            "",
		"N/enable-cors: 'yes'":                                                    "",
		"N/cors-max-age: long":                                                    "",
		"N/cors-allow-credentials: 'no'":                                          "",
		"N/proxy-read-timeout: 30m":                                               "",
		"N/proxy-send-timeout: soon":                                              "",
		"N/proxy-body-size: large":                                                "",
		"N/app-root: app":                                                         "",
		"N/from-to-www-redirect: 'yes'":                                           "",
		"N/x-forwarded-prefix: /$1, N/rewrite-target: /":                          "",
		"N/force-ssl-redirect: 'yes', M/tls: internal":                            ",tls=internal",
		"N/permanent-redirect-code: '200', N/permanent-redirect: 'https://b.org'": ",redirect-to=https://b.org,redirect-status=301",
	} {
		c := webCluster(t)
		if errs := c.try(annotated("a", "/app", annotations)); len(errs) > 0 {
			t.Errorf("%s: %v", annotations, errs)
			continue
		}
		key, _, _ := strings.Cut(expand(annotations), ":")
		kubetest.Equal(t, annotations, c.served(), "a.test,/app"+want)
		kubetest.Equal(t, annotations+" causes a warning", strings.Contains(fmt.Sprint(c.last.Warnings), key+"]: ignored"), true)
	}
}

func TestAnnotationsThatDoNotConflict(t *testing.T) {
	for annotations, want := range map[string]string{
		"N/auth-url: 'http://a/x', M/forward-auth: 'http://a/x'":               ",forward-auth=http://a.shop.svc/x",
		"N/configuration-snippet: 'false'":                                     "",
		"N/configuration-snippet: 'add_header Cache-Control no-store always;'": ",response-header=Cache-Control: no-store",
		"N/app-root: /app, M/rewrite-to: /b":                                   ",rewrite-to=/b\na.test,/,exact=true,redirect-to=/app,redirect-status=302",
	} {
		c := webCluster(t)
		kubetest.Equal(t, annotations, fmt.Sprint(c.try(annotated("a", "/app", annotations)))+c.served(), "[]a.test,/app"+want)
	}
}

func TestAuthServerGetsTheRewrittenPath(t *testing.T) {
	for annotation, want := range map[string]string{
		"M/strip-path: 'true'": "/auth", "M/rewrite-to: /*": "/auth", "M/rewrite-to: /api/*": "/api/auth", "M/rewrite-to: /verify": "/verify",
	} {
		c := webCluster(t)
		c.put(annotated("oauth2", "/oauth2", annotation))
		c.put(annotated("a", "/admin", "N/auth-url: 'https://$host/oauth2/auth?g=1'"))
		got, _, _ := strings.Cut(c.served(), "\n")
		kubetest.Equal(t, annotation, got, "a.test,/admin,forward-auth=http://web.shop.svc:80"+want+"?g=1")
	}
}

func TestRequestHeadersNeedEnforcedRestrictions(t *testing.T) {
	const annotations = "kubernetes.io/ingress.class: nginx-internal, N/configuration-snippet: 'proxy_set_header Authorization token; add_header A b;'"
	c := webCluster(t)
	obj, _, err := kinds.DecodeManifest([]byte(annotated("a, namespace: shop", "/", annotations)), "Strict")
	kubetest.Must(t, err)
	content, err := json.Marshal(obj)
	kubetest.Must(t, err)
	kubetest.Must(t, c.Commit(&kubepb.WriteDocumentsRequest{Stack: "shop", Put: []*clusterpb.Document{{Resource: kinds.Ingresses, Name: "a", Content: content}}}))
	c.put(annotated("a", "/", annotations))
	kubetest.Equal(t, "with the class", c.served(), "a.test,/,response-header=A: b")
	kubetest.Equal(t, "warning", strings.Contains(fmt.Sprint(c.last.Warnings), "request headers"), true)
	c.put(annotated("a", "/", annotations+", muster.kubernetes.io/ignore: kubernetes.io/ingress.class"))
	kubetest.Equal(t, "with the waiver", c.served(), "a.test,/,request-header=Authorization: token,response-header=A: b")
}

func TestWaiverDropsOnlyTheUnsupportedAnnotation(t *testing.T) {
	c := webCluster(t)
	c.put(annotated("a", "/", "N/auth-url: 'http://login', N/auth-signin: /$uri, muster.kubernetes.io/ignore: 'N/auth-url, N/auth-signin'"))
	kubetest.Equal(t, "routes", c.served(), "a.test,/,forward-auth=http://login.shop.svc")
}

func TestBasicAuthFailsClosed(t *testing.T) {
	const closed, open = "a.test,/admin,forward-auth=http://unusable_secret.shop.svc/", "a.test,/admin,basic-auth=shop_users"
	c := newCluster(t)
	file := func() string { return string(c.last.Request.GetObjects().GetFiles()[0].GetContent()) }
	c.put(annotated("a", "/admin", basicAuth))
	kubetest.Equal(t, "without the Service", strings.Replace(c.served(), ",port=1", "", 1), closed)
	c.put(object("v1", "Service", "web", "spec: {ports: [{name: http, port: 80}]}"))
	kubetest.Equal(t, "without the Secret", c.served(), closed)
	c.put(users("auth: 'ann:" + hash + "'"))
	kubetest.Equal(t, "with the Secret", c.served()+" "+file(), open+" ann:"+hash)
	c.put(users("auth: 'bob:" + hash + "'"))
	kubetest.Equal(t, "with another user", c.served()+file(), "bob:"+hash)

	c.rejects(users("auth: 'ann:hunter2'"), "the Ingress a", "line 1 has no complete")
	c.rejects(users("ann: '"+hash+"'"), `no key "auth"`)
	c.rejects(annotated("b", "/b", basicAuth+", N/auth-secret-type: auth-map"), "N/auth-secret]", "the Secret users is invalid")
	kubetest.Equal(t, "removed", removed(c.delete(kinds.Secrets, "users")), "secret shop_users.pwd")
	kubetest.Equal(t, "after its deletion", c.served(), closed)

	c.put(annotated("a", "/admin", basicAuth+", N/auth-secret-type: auth-map"))
	c.put(users("bob: '" + hash + "', ann: \"" + hash + "\\n\""))
	kubetest.Equal(t, "with a map", c.served()+" "+file(), open+" ann:"+hash+"\nbob:"+hash+"\n")
}

func TestAuthServerBehindAnIngress(t *testing.T) {
	for _, host := range []string{"https://$host", "https://a.test", "http://A.test:80"} {
		c := webCluster(t)
		expect := func(name, server string) {
			t.Helper()
			want := "a.test,/admin,forward-auth=" + server + ",auth-signin=/oauth2/start"
			if !strings.Contains(c.served(), want) {
				t.Errorf("%s %s:\n got %s\nwant %s", host, name, c.served(), want)
			}
		}
		const missing = "http://missing_server.shop.svc/"
		c.put(annotated("open", "/", ""))
		c.put(annotated("a", "/admin", "N/auth-url: '"+host+"/oauth2/auth?g=1', N/auth-signin: 'https://$host/oauth2/start?rd=$escaped_request_uri'"))
		expect("without the Ingress", missing)
		kubetest.Equal(t, "warnings", len(c.last.Warnings), 1)
		c.put(strings.Replace(annotated("oauth2", "/oauth2", ""), "name: web", "name: login", 1))
		kubetest.Equal(t, "changes without the Service", c.served(), "")
		c.put(object("v1", "Service", "login", "spec: {ports: [{name: http, port: 4180}]}"))
		expect("with both", "http://login.shop.svc:4180/oauth2/auth?g=1")
		c.delete(kinds.Ingresses, "oauth2")
		expect("after the deletion", missing)
	}
	c := webCluster(t)
	c.put(annotated("a", "/oauth2", "N/auth-url: 'https://$host/oauth2/auth'"))
	kubetest.Equal(t, "the protected rule", c.served(), "a.test,/oauth2,forward-auth=http://missing_server.shop.svc/")
}

func TestCustomHeaders(t *testing.T) {
	c := webCluster(t)
	headers := func(data string) string { return object("v1", "ConfigMap", "headers", "data: {"+data+"}") }
	c.put(annotated("a", "/", "N/custom-headers: shop/headers"))
	kubetest.Equal(t, "without the ConfigMap", fmt.Sprint(c.served(), " ", len(c.last.Warnings)), "a.test,/ 1")
	c.put(headers("B: $c, A: b"))
	kubetest.Equal(t, "with the ConfigMap", c.served(), "a.test,/,response-header=A: b,response-header=B: $c")
	c.rejects(headers("Content-Length: '1'"), "the Ingress a", "Content-Length")
}

func TestRedirectWithoutABackend(t *testing.T) {
	const redirect = "N/permanent-redirect: 'https://b.org$request_uri'"
	for _, manifest := range []string{annotated("a", "/", redirect), ingress("a, annotations: {"+expand(redirect)+"}", "rules: [{host: a.test}]")} {
		c := newCluster(t)
		c.put(manifest)
		kubetest.Equal(t, manifest, c.served(), "a.test,/,port=1,redirect-to=https://b.org/*,redirect-status=301")
	}
}

func TestWWWRedirectYieldsToAnIngress(t *testing.T) {
	c := webCluster(t)
	c.put(annotated("a", "/", "N/from-to-www-redirect: 'true'"))
	kubetest.Equal(t, "redirects", strings.Count(c.served(), "redirect-to"), 1)
	www := strings.Replace(annotated("b", "/b", ""), "a.test", "www.a.test", 1)
	c.put(www)
	kubetest.Equal(t, "in the namespace", c.served(), "a.test,/\nwww.a.test,/b")

	c = webCluster(t)
	c.Apply([]byte(www), "other")
	c.put(annotated("a", "/", "N/from-to-www-redirect: 'true'"))
	kubetest.Equal(t, "in another namespace", c.served(), "a.test,/")
}

// thirdFormat is a cluster whose upgrade is not finalized.
type thirdFormat struct{ translate.State }

func (thirdFormat) HasRouteOptions() bool { return false }

// storeEarlier writes an Ingress at state format 3. It returns nil if the Ingress is rejected.
func (c *cluster) storeEarlier(annotations string) *networkingv1.Ingress {
	c.t.Helper()
	obj, _, err := kinds.DecodeManifest([]byte(annotated("a, namespace: shop", "/", annotations)), "Strict")
	kubetest.Must(c.t, err)
	result, errs := translate.Plan(thirdFormat{c}, translate.Write{Object: obj})
	if len(errs) > 0 {
		return nil
	}
	kubetest.Must(c.t, format.Check(&clusterpb.Cluster{Format: format.Third}, result.Request))
	kubetest.Must(c.t, c.Commit(result.Request))
	c.last = result
	return obj.(*networkingv1.Ingress)
}

func TestOptionsBeforeStateFormat4(t *testing.T) {
	const waiver = ", muster.kubernetes.io/ignore: "
	for _, tt := range []struct {
		annotations string
		// upgraded has the options after the upgrade. It is "rejected" if format 3 rejects the Ingress.
		upgraded string
		janitor  bool
	}{
		{basicAuth, "rejected", false},
		{"N/limit-rps: '1'", "rejected", false},
		{"N/permanent-redirect: 'https://b.org'", "rejected", false},
		{"M/hsts: 'true'", "rejected", false},
		{"N/proxy-body-size: 1m", ",max-body=1m", true},
		{"N/proxy-body-size: large, N/enable-cors: 'true', N/cors-allow-origin: 'app://a', N/app-root: app", "", false},
		{"N/permanent-redirect: 'https://a.test'" + waiver + "N/permanent-redirect", "", false},
		{basicAuth + waiver + "'N/auth-type, N/auth-secret'", ",basic-auth=shop_users", true},
		{"N/auth-url: 'http://a.other'" + waiver + "N/auth-url", ",forward-auth=http://a.other.svc", true},
	} {
		c := webCluster(t)
		c.put(users("auth: 'ann:" + hash + "'"))
		stored := c.storeEarlier(tt.annotations)
		if kubetest.Equal(t, tt.annotations+" is rejected", stored == nil, tt.upgraded == "rejected"); stored == nil {
			continue
		}
		kubetest.Equal(t, tt.annotations, c.served(), "a.test,/")
		live := func(_, _ string) *clusterpb.Balancer {
			return &clusterpb.Balancer{Spec: c.last.Request.GetBalancers()[0]}
		}
		kubetest.Equal(t, tt.annotations+" needs the janitor", translate.OutdatedRoutes(c, stored, live) != nil, tt.janitor)

		c.put(annotated("a, labels: {b: c}", "/", tt.annotations))
		kubetest.Equal(t, tt.annotations+" is written again", c.served() != "", tt.upgraded != "")
		r := c.put(object("v1", "Service", "web", "spec: {ports: [{name: http, port: 80}]}"))
		kubetest.Equal(t, tt.annotations+" after the upgrade", c.served(), "a.test,/"+tt.upgraded)
		kubetest.Equal(t, tt.annotations+" declares its secret", len(r.GetObjects().GetFiles()), strings.Count(spec.RouteText(r.GetBalancers()[0].GetRoutes()[0]), "basic-auth"))
		kubetest.Equal(t, tt.annotations+" still needs the janitor", translate.OutdatedRoutes(c, stored, live) != nil, false)
	}
}
