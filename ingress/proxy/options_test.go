package proxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestHeaderOptions(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	h := site(t, newTask(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "nginx")
		w.Header().Set("X-Frame-Options", "ALLOWALL")
		_, _ = fmt.Fprint(w, r.Host, r.Header["X-Team"], append(r.Header["Cookie"], r.Header["X_team"]...), r.Header["X-Forwarded-Host"])
	})))
	spec := h.GetRoutes()[0].GetRoute()
	spec.Hsts, spec.MaxBody = true, 1
	spec.RequestHeaders = []string{"x-team: a", "X-Team: b", "Cookie:", "Host: inside.test"}
	spec.ResponseHeaders = []string{"Server:", "X-Frame-Options: DENY"}
	n.put(h)
	r := send(t.Context(), n.client(), "https://shop.test/", "", "X-Team", "forged", "X_Team", "forged", "Cookie", "a=b")
	if r.body != "inside.test[a b] [] [shop.test]" {
		t.Errorf("the task received %q", r.body)
	}
	for want, r := range map[string]reply{
		"200 [] [DENY] [max-age=31536000]": r,
		"413 [] [DENY] [max-age=31536000]": send(t.Context(), n.client(), "https://shop.test/", "large"),
		"200 [] [DENY] []":                 send(t.Context(), n.client(), "http://shop.test/", ""),
	} {
		if got := fmt.Sprint(r.code, r.header["Server"], r.header["X-Frame-Options"], r.header["Strict-Transport-Security"]); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestCORS(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(hostOf("shop.test",
		routeTo(&clusterpb.Route{Path: "/any", Cors: []string{"*"}, ResponseHeaders: []string{"Vary: Cookie"}}, echo(t, "web")),
		routeTo(&clusterpb.Route{BasicAuth: "users", Cors: []string{"https://app.test", "https://*.shop.test"}})))
	for request, want := range map[string]string{
		"OPTIONS / https://app.test":        "204 [https://app.test] [PUT] [Origin]",
		"OPTIONS / https://a.shop.test":     "204 [https://a.shop.test] [PUT] [Origin]",
		"OPTIONS / https://evilshop.test":   "204 [] [PUT] [Origin]",
		"OPTIONS / http://app.test":         "204 [] [PUT] [Origin]",
		"GET / https://app.test":            "401 [https://app.test] [] [Origin]",
		"GET /any https://somewhere.test:1": "200 [*] [] [Cookie Origin]",
	} {
		words := strings.Fields(request)
		r, _ := http.NewRequestWithContext(t.Context(), words[0], "http://shop.test"+words[1], nil)
		r.Header = http.Header{"Origin": {words[2]}, "Access-Control-Request-Method": {"PUT"}}
		response, err := n.client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		h := response.Header
		if got := fmt.Sprint(response.StatusCode, h["Access-Control-Allow-Origin"], h["Access-Control-Allow-Methods"], h["Vary"]); got != want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}

func TestRedirects(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(hostOf("www.shop.test", routeTo(&clusterpb.Route{RedirectTo: "https://shop.test/*"})), hostOf("shop.test",
		routeTo(&clusterpb.Route{Path: "/old", RedirectTo: "/new/*", RedirectStatus: 301}),
		routeTo(&clusterpb.Route{Path: "/up", RedirectTo: "/*"}),
		routeTo(&clusterpb.Route{Path: "/chat", RedirectTo: "https://chat.test/?room=1", RedirectStatus: 302})))
	for url, want := range map[string]string{
		"www.shop.test/":              "308 https://shop.test/",
		"www.shop.test/a%2Fb?c=d":     "308 https://shop.test/a%2Fb?c=d",
		"shop.test/old":               "301 /new",
		"shop.test/%6fld/a%0D%0Ab?c":  "301 /new/a%0D%0Ab?c",
		"shop.test/up//evil.test":     "308 /evil.test",
		"shop.test/up/%5Cevil.test":   "308 /%5Cevil.test",
		"shop.test/chat/anything?a=b": "302 https://chat.test/?room=1",
	} {
		if r := send(t.Context(), n.client(), "http://"+url, ""); fmt.Sprint(r.code, " ", r.header.Get("Location")) != want {
			t.Errorf("%s: got %+v, want %q", url, r, want)
		}
	}
}

func TestMaxBody(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	h := site(t, echo(t, "web"))
	h.Routes[0].Route.MaxBody = 4
	h.Routes = slices.Insert(h.Routes, 0, routeTo(&clusterpb.Route{Path: "/small", MaxBody: 1}))
	n.put(h)
	if r := send(t.Context(), n.client(), "http://shop.test/Small", "12"); r.code != http.StatusRequestEntityTooLarge {
		t.Errorf("another spelling of a path got %+v", r)
	}
	for _, scheme := range []string{"http", "https"} { // HTTP/1.1 and HTTP/2
		for body, want := range map[string]int{"1234": http.StatusOK, "12345": http.StatusRequestEntityTooLarge} {
			// The client cannot announce the length of a MultiReader.
			for _, reader := range []io.Reader{strings.NewReader(body), io.MultiReader(strings.NewReader(body))} {
				r, err := n.client().Post(scheme+"://shop.test/", "text/plain", reader)
				if err != nil {
					t.Fatal(err)
				}
				if r.Body.Close(); r.StatusCode != want {
					t.Errorf("%s, %q in a %T: got %s, want %d", scheme, body, reader, r.Status, want)
				}
			}
		}
	}
}

func TestRateLimit(t *testing.T) {
	t.Parallel()
	n, web := newNode(t), echo(t, "web")
	n.feed.Trust([]string{"127.0.0.0/8"})
	put := func() {
		n.put(hostOf("shop.test", routeTo(&clusterpb.Route{Path: "/login", RateLimit: 2, RatePeriod: durationpb.New(24 * time.Hour)}, web),
			routeTo(&clusterpb.Route{Path: "/app", StripPath: true}, web), routeTo(&clusterpb.Route{}, web)))
	}
	for i, tt := range []struct {
		client, path string
		want         int
	}{
		{"192.0.2.1", "/login", 200},
		{"192.0.2.1", "/Login", 200},
		{"192.0.2.1", "/login", 429},
		{"192.0.2.1", "/Login", 429},
		{"192.0.2.1", "/app/login", 429},
		{"192.0.2.1", "/", 200},
		{"192.0.2.2", "/login", 200},
		{"2001:db8::1", "/login", 200},
		{"2001:db8::2", "/login", 200},
		{"2001:db8::3", "/login", 429},
		{"2001:db8:1::1", "/login", 200},
	} {
		put() // an update keeps the counts
		r := send(t.Context(), n.client(), "http://shop.test"+tt.path, "", "X-Forwarded-For", tt.client)
		if r.code != tt.want || (r.header.Get("Retry-After") != "") != (tt.want == 429) {
			t.Errorf("request %d: got %+v, want %d", i, r, tt.want)
		}
	}
}

func TestHungTaskTimesOut(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	h := site(t, newTask(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	})))
	h.Routes[0].Route.Timeout = durationpb.New(10 * time.Millisecond)
	n.put(h)
	for _, body := range []string{"", "body"} {
		if r := send(t.Context(), n.client(), "https://shop.test/", body); r.code != http.StatusGatewayTimeout {
			t.Errorf("with the body %q: got %+v", body, r)
		}
	}
}

func TestPathsAreForwardedUnchanged(t *testing.T) {
	t.Parallel()
	n, web := newNode(t), echo(t, "web")
	n.put(hostOf("shop.test",
		routeTo(&clusterpb.Route{Path: "/strip", StripPath: true}, web),
		routeTo(&clusterpb.Route{Path: "/h2c", Protocol: clusterpb.Route_PROTOCOL_H2C}, web),
		routeTo(&clusterpb.Route{}, web)))
	for target, want := range map[string]string{
		"/p/a%2Fb/c|d?e":     "web /p/a%2Fb/c|d?e",
		"/h2c/a%2Fb/c|d":     "web /h2c/a%2Fb/c|d",
		"/%73trip/a%2Fb/c|d": "web /a%2Fb/c|d",
		"/strip//a%2Fb|":     "web //a%2Fb%7C",
		"/a%2Fb/ü#":          "web /a%2Fb/%C3%BC%23",
		"/f/a%2F..b":         "web /f/a%2F..b",
		"/f/a%2F..":          "400",
		"/f/a%2F..%20/b":     "400",
	} {
		if got := n.raw(false, "", target, ""); got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
	}
}

func TestRewrites(t *testing.T) {
	t.Parallel()
	n, web := newNode(t), echo(t, "web")
	n.put(hostOf("shop.test",
		routeTo(&clusterpb.Route{Path: "/site/admin", Allow: []string{"192.0.2.0/24"}}, web),
		routeTo(&clusterpb.Route{Path: "/v1", RewriteTo: "/api/ü/*"}, web),
		routeTo(&clusterpb.Route{Path: "/up", RewriteTo: "/"}, web),
		routeTo(&clusterpb.Route{RewriteTo: "/site/*"}, web)))
	for target, want := range map[string]string{
		"/":             "web /site/",
		"/v1/a%2Fb?c":   "web /api/%C3%BC/a%2Fb?c",
		"/up/a?b":       "web /?b",
		"/admin":        "403",
		"/../secret":    "400",
		"/%252e%252e/a": "400",
	} {
		if got := n.raw(false, "", target, ""); got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
	}
}

func TestHTTPSTaskGetsServerName(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.TLS.ServerName) }))
	server.TLS = &tls.Config{}
	server.StartTLS()
	defer server.Close()
	n.put(hostOf("*.shop.test", routeTo(&clusterpb.Route{Protocol: clusterpb.Route_PROTOCOL_HTTPS}, &task{MeshEndpoint: endpointAt(server.Listener.Addr())})))
	for _, name := range []string{"a.shop.test", "b.shop.test"} {
		if got := send(t.Context(), n.client(), "http://"+name+":80/", "").body; got != name {
			t.Errorf("%s: the task received the server name %q", name, got)
		}
	}
}
