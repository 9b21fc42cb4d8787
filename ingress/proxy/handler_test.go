package proxy

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The path of HTTP-01 challenges (RFC 8555), and the protocol of TLS-ALPN-01 challenges (RFC 8737).
const (
	challengePath     = "/.well-known/acme-challenge/"
	challengeProtocol = "acme-tls/1"
)

func TestRouting(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	root, app := echo(t, "root"), echo(t, "app")
	secure := hostOf("secure.test", routeTo(&clusterpb.Route{Tls: clusterpb.Route_TLS_AUTO}, root))
	secure.Challenges = map[string]string{"token": "token.proof"}
	n.put(secure, hostOf("*.shop.test", routeTo(&clusterpb.Route{}, echo(t, "wildcard"))),
		hostOf("shop.test",
			routeTo(&clusterpb.Route{Path: "/app/login", Exact: true}, echo(t, "login")),
			routeTo(&clusterpb.Route{Path: "/admin", Allow: []string{"192.0.2.0/24"}}, root),
			routeTo(&clusterpb.Route{Path: "/local", Allow: []string{"192.0.2.0/24", "127.0.0.0/8"}}, root),
			routeTo(&clusterpb.Route{Path: "/strip", StripPath: true}, app),
			routeTo(&clusterpb.Route{Path: "/idle"}),
			routeTo(&clusterpb.Route{Path: "/app"}, app),
			routeTo(&clusterpb.Route{}, root)))
	c := n.client()
	for url, want := range map[string]string{
		"shop.test":                             "200 root /",
		"SHOP.test.:80/x?a=1;b=%zz":             "200 root /x?a=1;b=%zz",
		"shop.test/app":                         "200 app /app",
		"shop.test/app/a%2Fb//c":                "200 app /app/a%2Fb//c",
		"shop.test/apple":                       "200 root /apple",
		"shop.test/app/login":                   "200 login /app/login",
		"shop.test/app/login/":                  "200 app /app/login/",
		"shop.test/strip":                       "200 app /",
		"shop.test/strip/a%2Fb?c":               "200 app /a%2Fb?c",
		"shop.test/local":                       "200 root /local",
		"shop.test/admin/users":                 "403",
		"shop.test/%61dmin":                     "403",
		"shop.test//admin":                      "400",
		"shop.test/app/../admin":                "400",
		"shop.test/app/%2e%2e%2fadmin":          "400",
		"shop.test/admin/../app":                "400",
		"shop.test/admin;a/users":               "400",
		"shop.test/app/..;/admin":               "400",
		"shop.test/app/..%5Cadmin":              "400",
		"shop.test/a%5Cb/../admin":              "400",
		"shop.test/a%2Fb/../admin":              "400",
		"shop.test/app/a;b":                     "200 app /app/a;b",
		"shop.test/strip%2Fa":                   "200 app /a",
		"shop.test/idle":                        "503",
		"a.shop.test/":                          "200 wildcard /",
		"a.b.shop.test/":                        "404",
		"other.test/":                           "404",
		"secure.test" + challengePath + "token": "200 token.proof",
		"secure.test" + challengePath + "other": "308",
	} {
		r := send(t.Context(), c, "http://"+url, "")
		if got := fmt.Sprint(r.code, " ", r.body); got != want && (len(want) > 3 || !strings.HasPrefix(got, want)) {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
	if got := send(t.Context(), c, "http://secure.test:80/a%20b?c", "").header.Get("Location"); got != "https://secure.test/a%20b?c" {
		t.Errorf("redirected to %q", got)
	}

	n.put(hostOf("*", routeTo(&clusterpb.Route{}, echo(t, "default"))), hostOf("shop.test"))
	if got := send(t.Context(), c, "http://shop.test/", "").body; got != "default /" {
		t.Errorf("a removed host responds with %q", got)
	}
}

func TestForwardedHeaders(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(site(t, newTask(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Content-Type"] = nil
		_, _ = fmt.Fprintln(w, "<html>", r.Host)
		_ = r.Header.Write(w)
	}))))
	r := send(t.Context(), n.client(), "https://shop.test/", "",
		"X-Forwarded-For", "forged", "X_Forwarded_For", "forged", "X-Real-Ip", "forged", "Forwarded", "for=forged", "X-Forwarded-Prefix", "forged",
		"Connection", "keep-alive")
	for _, want := range []string{"<html> shop.test\n", "X-Forwarded-For: 127.", "X-Real-Ip: 127.", "X-Forwarded-Proto: https", "X-Forwarded-Host: shop.test"} {
		if !strings.Contains(r.body, want) || strings.Contains(r.body, "forged") {
			t.Errorf("the task received %q, want %q and no forged value", r.body, want)
		}
	}
	upgrade := send(t.Context(), n.client(), "http://shop.test/", "", "Connection", "Upgrade", "Upgrade", "h2c", "HTTP2-Settings", "AA")
	if upgrade.code != http.StatusOK || strings.Contains(upgrade.body, "Upgrade") || strings.Contains(upgrade.body, "Settings") {
		t.Errorf("an upgrade to h2c got %+v", upgrade)
	}
	if got := r.header.Get("Content-Type"); got != "" {
		t.Errorf("the proxy added the content type %q", got)
	}
}

func TestCertificates(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	exact, wildcard := site(t), hostOf("*.shop.test", routeTo(&clusterpb.Route{}))
	exact.Challenges, wildcard.Certificate = map[string]string{"token": "token.proof"}, keyPair(t, "*.shop.test")
	n.put(exact, wildcard)
	leaf := func(name string, protocols ...string) (*x509.Certificate, error) {
		config := &tls.Config{ServerName: name, NextProtos: protocols, InsecureSkipVerify: true}
		conn, err := (&tls.Dialer{Config: config}).DialContext(t.Context(), "tcp", n.cfg.HTTPS)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return conn.(*tls.Conn).ConnectionState().PeerCertificates[0], nil
	}
	for _, name := range []string{"shop.test", "A.shop.test"} {
		if c, err := leaf(name); err != nil || c.VerifyHostname(name) != nil {
			t.Errorf("%s got no certificate for its name: %v", name, err)
		}
	}
	if _, err := leaf("other.test"); err == nil || !strings.Contains(err.Error(), "unrecognized name") {
		t.Errorf("an unknown name got %v", err)
	}
	digest := sha256.Sum256([]byte("token.proof"))
	c, err := leaf("shop.test", challengeProtocol)
	if err != nil || !slices.ContainsFunc(c.Extensions, func(e pkix.Extension) bool { return e.Critical && bytes.HasSuffix(e.Value, digest[:]) }) {
		t.Errorf("the challenge certificate lacks the proof: %v", err)
	}
	if _, err := leaf("a.shop.test", challengeProtocol); err == nil {
		t.Error("a host without a challenge responded to one")
	}

	before, _ := leaf("shop.test")
	n.put(site(t))
	if after, err := leaf("shop.test"); err != nil || after.Equal(before) {
		t.Errorf("the renewed certificate is not in use: %v", err)
	}
}

func TestAccessLogAndStats(t *testing.T) {
	t.Parallel()
	n, web := newNode(t), echo(t, "web")
	n.put(site(t, web))
	send(t.Context(), n.client(), "http://shop.test/a%0Ab?token=secret", "")
	n.put(site(t))
	send(t.Context(), n.client(), "http://shop.test/", "")
	eventually(t, "both requests are logged", func() bool { return strings.Count(n.log.String(), "\n") == 2 })
	for _, want := range []string{`"path":"/a\nb"`, `"status":200`, `"service":"web"`, web.GetTaskId(), `"status":503`, "the service has no ready task"} {
		if got := n.log.String(); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("the log is %s, want %s and no query", got, want)
		}
	}
	if s := n.feed.Stats(); len(s) != 1 || s[0].Responses != [6]uint64{2: 1, 5: 1} || s[0].Duration.Count != 2 || s[0].Bytes == 0 || s[0].Host != "shop.test" {
		t.Errorf("the statistics are %+v", s)
	}
}
