package kubefront

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/userkey"
)

// oneUser accepts alice's credential until the credential is revoked.
type oneUser struct {
	id      string
	revoked atomic.Bool
}

func (u *oneUser) Authenticate(_ context.Context, p call.Principal) (call.Principal, error) {
	p.User = "alice"
	return p, u.Valid(p.CredentialID)
}

func (u *oneUser) Valid(id string) error {
	if id != u.id || u.revoked.Load() {
		return errdefs.ErrPermissionDenied
	}
	return nil
}

// echo responds with the headers that identify the caller.
type echo struct{}

func (echo) RoundTrip(r *http.Request) (*http.Response, error) {
	body := fmt.Sprint(r.Header[kubename.UserHeader], r.Header[kubename.AddrHeader], len(r.Header[kubename.CredentialHeader]), r.Header["Authorization"])
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func TestOnlyVerifiedIdentitiesReachTheHelper(t *testing.T) {
	token := userkey.NewToken()
	certificate, err := token.Certificate()
	if err != nil {
		t.Fatal(err)
	}
	const alice, unauthorized = "200 [alice] [192.0.2.1:1234] 1 []", `401 {"kind":"Status"`
	for _, c := range []struct {
		name, path, authorization string
		certificate, worker       bool
		want                      string
	}{
		{name: "token", path: "/api", authorization: "Bearer " + token.Secret(), want: alice},
		{name: "certificate", path: "/api", certificate: true, want: alice},
		{name: "no credential", path: "/api", want: unauthorized},
		{name: "unknown token", path: "/version", authorization: "Bearer " + userkey.NewToken().Secret(), want: unauthorized},
		{name: "credential ID as a token", path: "/api", authorization: "Bearer " + token.ID(), want: unauthorized},
		{name: "anonymous probe", path: "/readyz", want: "200 [] [] 0 []"},
		{name: "path below a probe", path: "/readyz/../api", want: unauthorized},
		{name: "worker", path: "/readyz", worker: true, want: `503 {"kind":"Status"`},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://manager"+c.path, nil)
		r.Header = http.Header{kubename.UserHeader: {"root"}, kubename.CredentialHeader: {"x"}, kubename.AddrHeader: {"x"}, "Connection": {kubename.CredentialHeader}}
		r.Header.Set("Authorization", c.authorization)
		if c.certificate {
			r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{certificate.Leaf}}
		}
		w := httptest.NewRecorder()
		Server{IsManager: func() bool { return !c.worker }, Users: &oneUser{id: token.ID()}}.guard(newProxy(echo{}, nil))(w, r)
		if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestRevocationEndsAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		token := userkey.NewToken()
		users := &oneUser{id: token.ID()}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://manager/api/v1/pods?watch=1", nil)
		r.Header.Set("Authorization", "Bearer "+token.Secret())
		time.AfterFunc(time.Hour, func() { users.revoked.Store(true) })
		watch := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		start := time.Now()
		Server{IsManager: func() bool { return true }, Users: users}.guard(watch)(httptest.NewRecorder(), r)
		if open := time.Since(start); open < time.Hour || open > time.Hour+recheckPeriod {
			t.Errorf("the stream ended after %s, want an hour", open)
		}
	})
}
