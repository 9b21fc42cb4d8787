package proxy

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// outcome returns the status, and also the body of a successful response.
func (r reply) outcome() string {
	if r.code == http.StatusOK || r.code == 0 {
		return fmt.Sprint(r.code, " ", r.body)
	}
	return fmt.Sprint(r.code)
}

func TestBasicAuth(t *testing.T) {
	t.Parallel()
	n, web := newNode(t), mirror(t, "X-Forwarded-User", "Authorization")
	put := func(password string) {
		hash, _ := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		h := hostOf("shop.test",
			routeTo(&clusterpb.Route{Path: "/admin/public"}, web),
			routeTo(&clusterpb.Route{Path: "/admin", BasicAuth: "users", Realm: `the "shop"`}, web),
			routeTo(&clusterpb.Route{Path: "/broken", BasicAuth: "missing"}, web),
			routeTo(&clusterpb.Route{Path: "/secure", BasicAuth: "users", Tls: clusterpb.Route_TLS_INTERNAL}, web),
			routeTo(&clusterpb.Route{}, web))
		h.Passwords = map[string][]byte{"users": fmt.Appendf(nil, "ann:%s\n", hash)}
		n.put(h)
	}
	c := n.client()
	expect := func(path, authorization, want string) {
		t.Helper()
		if got := send(t.Context(), c, "http://shop.test"+path, "", "Authorization", authorization, "X-Forwarded-User", "forged").outcome(); got != want {
			t.Errorf("%s with %q: got %q, want %q", path, authorization, got, want)
		}
	}
	put("one")
	for range 2 { // the second round finds the password in the cache
		expect("/admin", basic("ann", "one"), "200 ann ")
		expect("/admin", basic("ann", "two"), "401")
		expect("/admin", basic("bob", "one"), "401")
		expect("/admin", "", "401")
	}
	expect("/Admin", "", "403")
	expect("/admin.json", "", "403")
	expect("/admin/public", "Bearer x", "200  Bearer x")
	expect("/broken", basic("ann", "one"), "503")
	expect("/secure", "", "308") // the browser must not send the password without TLS
	if got := send(t.Context(), c, "http://shop.test/admin", "").header.Get("WWW-Authenticate"); !strings.HasPrefix(got, `Basic realm="the \"shop\""`) {
		t.Errorf("the challenge is %q", got)
	}
	put("two")
	expect("/admin", basic("ann", "one"), "401")
	expect("/admin", basic("ann", "two"), "200 ann ")
}

// guarded returns a route as the managers send it for a service with forward authentication. server may be nil.
func guarded(spec *clusterpb.Route, server, web *task) *dispatchpb.MeshRoute {
	r := routeTo(spec, web)
	r.Guard = &dispatchpb.MeshGuard{IdentityHeaders: []string{"Remote-Groups", "Remote-User"}}
	if server != nil {
		r.Guard.Server = routeTo(&clusterpb.Route{}, server)
	}
	return r
}

func TestForwardAuth(t *testing.T) {
	t.Parallel()
	n, asked := newNode(t), make(chan *http.Request, 100)
	server := newTask(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r
		w.Header().Set("Set-Cookie", "session=renewed")
		switch r.Header.Get("Cookie") {
		case "session=ann":
			w.Header().Set("Remote-User", "ann")
			w.Header().Set("Internal", "secret")
		case "session=expired":
			http.Redirect(w, r, "https://login.test/", http.StatusFound)
		case "session=crash":
			panic(http.ErrAbortHandler)
		default:
			http.Error(w, "who are you?", http.StatusUnauthorized)
		}
	}))
	web := newTask(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprint(w, r.Header["Remote-User"], r.Header["Remote_user"], r.Header["Remote-Groups"], r.Header["Internal"], string(body))
	}))
	spec := func(path, url string) *clusterpb.Route {
		return &clusterpb.Route{Path: path, ForwardAuth: url, AuthHeaders: []string{"remote-user", "Remote-Groups"}}
	}
	const url = "http://login:9091/verify?group=staff"
	signin, office := spec("/signin", url), spec("/office", url)
	signin.AuthSignin, office.Allow = "/oauth2/start?x=1", []string{"192.0.2.0/24"}
	portal := spec("/portal", url)
	portal.AuthSignin = "https://login.test/"
	barrier := &dispatchpb.MeshRoute{Barrier: true, Route: &clusterpb.Route{Allow: []string{"255.255.255.255/32"}}}
	n.put(hostOf("shop.test", barrier, guarded(portal, server, web),
		guarded(spec("/app", url), server, web), guarded(signin, server, web), guarded(office, server, web),
		guarded(spec("/removed", url), nil, web), guarded(spec("/local", server.server.URL), nil, web), guarded(&clusterpb.Route{}, nil, web)))
	get := func(path, session, body string) reply {
		return send(t.Context(), n.client(), "http://shop.test"+path, body, "Cookie", "session="+session, "Remote-User", "forged", "Remote_User", "forged",
			"Remote-Groups", "forged", "X-Original-Url", "forged", "X-Forwarded-Uri", "forged", "Connection", "Remote-User")
	}

	r := get("/app/a%2Fb?c=d", "ann", "body")
	if r.outcome() != "200 [ann] [] [] []body" || r.header.Get("Set-Cookie") != "session=renewed" {
		t.Errorf("an approved request got %+v", r)
	}
	question := <-asked
	got := []string{question.Method, question.Host, question.RequestURI, fmt.Sprint(question.ContentLength)}
	for _, name := range []string{"X-Forwarded-Method", "X-Forwarded-Proto", "X-Forwarded-Host", "X-Forwarded-Uri", "X-Original-Method", "X-Original-Url"} {
		got = append(got, question.Header[name]...)
	}
	want := "GET login:9091 /verify?group=staff 0 POST http shop.test /app/a%2Fb?c=d POST http://shop.test/app/a%2Fb?c=d"
	if strings.Join(got, " ") != want || strings.Contains(fmt.Sprint(question.Header), "forged") {
		t.Errorf("the server received %q and %v, want %q", got, question.Header, want)
	}
	if r := get("/app", "none", ""); r.code != http.StatusUnauthorized || r.body != "who are you?\n" || !slices.Equal(r.header["Set-Cookie"], []string{"session=renewed"}) {
		t.Errorf("a refused request got %+v", r)
	}
	for _, tt := range []struct{ path, session, want string }{
		{"/app", "expired", "302https://login.test/"},
		{"/signin?a=b&c", "none", "302/oauth2/start?x=1&rd=%2Fsignin%3Fa%3Db%26c"},
		{"/portal", "none", "302https://login.test/?rd=http%3A%2F%2Fshop.test%2Fportal"},
		{"/app", "crash", "503"},
		{"/removed", "ann", "503"},
		{"/local", "ann", "503"},
		{"/office", "ann", "403"},
		{"/APP", "ann", "403"},
		{"/", "ann", "200 [] [] [] []"},
	} {
		if r := get(tt.path, tt.session, ""); r.outcome()+r.header.Get("Location") != tt.want {
			t.Errorf("%s as %s: got %+v, want %q", tt.path, tt.session, r, tt.want)
		}
	}
}
