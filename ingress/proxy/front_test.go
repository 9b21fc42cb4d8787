package proxy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const healthPath = "/.well-known/muster/health"

// mirror responds with the given request headers.
func mirror(t *testing.T, names ...string) *task {
	t.Helper()
	return newTask(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var values []string
		for _, name := range names {
			values = append(values, strings.Join(r.Header[name], "+"))
		}
		_, _ = io.WriteString(w, strings.Join(values, " "))
	}))
}

// raw sends a preamble and a GET request over a new connection, and returns the status and the body.
func (n *node) raw(useTLS bool, preamble, target, headers string) string {
	n.t.Helper()
	conn, err := net.Dial("tcp", map[bool]string{false: n.cfg.HTTP, true: n.cfg.HTTPS}[useTLS])
	if err != nil {
		n.t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, preamble)
	if useTLS {
		conn = tls.Client(conn, &tls.Config{ServerName: "shop.test", InsecureSkipVerify: true})
	}
	_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: shop.test\r\n%s\r\n", target, strings.ReplaceAll(headers, "\n", "\r\n"))
	r, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return "closed"
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return fmt.Sprint(r.StatusCode)
	}
	body, _ := io.ReadAll(r.Body)
	return string(body)
}

func TestTrustedProxies(t *testing.T) {
	t.Parallel()
	n, web := newNode(t), mirror(t, "X-Forwarded-For", "X-Real-Ip", "X-Forwarded-Proto", "X-Forwarded-Host")
	h := hostOf("shop.test",
		routeTo(&clusterpb.Route{Path: "/office", Tls: clusterpb.Route_TLS_INTERNAL, Allow: []string{"192.0.2.0/24"}}, web),
		routeTo(&clusterpb.Route{Tls: clusterpb.Route_TLS_INTERNAL}, web))
	h.Certificate = keyPair(t, "shop.test")
	const (
		https     = "X-Forwarded-Proto: https\n"
		office    = "192.0.2.7 192.0.2.7 https shop.test"
		elsewhere = "203.0.113.9 203.0.113.9 https shop.test"
		// The binary header for 192.0.2.7:1 to 10.0.0.1:8443, with the extension that marks TLS.
		version2 = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x1e\xc0\x00\x02\x07\x0a\x00\x00\x01\x00\x01\x20\xfb" +
			"\x20\x00\x0f\x01\x00\x00\x00\x00\x21\x00\x07TLSv1.3"
		local = "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00"
	)
	cases := []struct {
		tls                       bool
		preamble, target, headers string
		trusted, untrusted        string
	}{
		{false, "", "/office", https + "X-Forwarded-For: 192.0.2.7\nX-Forwarded-Host: forged\n", office, "403"},
		{false, "", "/", https + "X-Forwarded-For: 192.0.2.7, 203.0.113.9\nX-Forwarded-For: 10.1.2.3\n", elsewhere, "308"},
		{false, "", "/office", https + "X-Forwarded-For: 192.0.2.7, 203.0.113.9\n", "403", "403"},
		{false, "", "/office", https + "X-Forwarded-For: 192.0.2.7, unknown\n", "403", "403"},
		{false, "", "/", https + "X-Forwarded-For: [2001:db8::1]:4711\n", "2001:db8::1 2001:db8::1 https shop.test", "308"},
		{false, "", "/", "X-Forwarded-Proto: https, http\n", "308", "308"},
		{true, "PROXY TCP4 192.0.2.7 10.0.0.1 1 443\r\n", "/office", "", office, "closed"},
		{true, "PROXY TCP4 203.0.113.9 10.0.0.1 1 443\r\n", "/", "X-Forwarded-For: 192.0.2.7\n", elsewhere, "closed"},
		{false, "PROXY TCP4 192.0.2.7 10.0.0.1 1 443\r\n", "/office", "", office, "400"},
		{false, "PROXY TCP4 192.0.2.7 10.0.0.1 1 80\r\n", "/office", https, "308", "400"},
		{false, "PROXY TCP4 203.0.113.9 10.0.0.1 1 443\r\nPROXY TCP4 192.0.2.7 10.0.0.1 1 443\r\n", "/office", "", "400", "400"},
		{false, version2, "/office", "", office, "400"},
		{false, local, healthPath, "", "ok\n", "400"},
	}
	for _, trusted := range []bool{false, true, false} {
		n.feed.Trust(map[bool][]string{true: {"127.0.0.0/8", "10.0.0.0/8"}, false: {"10.0.0.0/8"}}[trusted])
		n.put(h)
		for _, tt := range cases {
			want := map[bool]string{true: tt.trusted, false: tt.untrusted}[trusted]
			if got := n.raw(tt.tls, tt.preamble, tt.target, tt.headers); got != want {
				t.Errorf("trusted=%t, %q %s %q: got %q, want %q", trusted, tt.preamble, tt.target, tt.headers, got, want)
			}
		}
	}
}

func TestHealthPathNeedsNoHost(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(site(t))
	for _, url := range []string{"http://192.0.2.1", "https://192.0.2.1", "https://shop.test"} {
		if r := send(t.Context(), n.client(), url+healthPath, ""); r.code != http.StatusOK {
			t.Errorf("%s: got %+v", url, r)
		}
	}
}
