// Package codeflow is an OpenID Connect provider for tests that serves the authorization code flow.
package codeflow

import (
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/oauth2"

	"github.com/muster/muster/manager/login/logintest"
)

// Code is the authorization code of every flow.
const Code = "c0de"

// Provider serves one flow at a time. Its authorization page has one link, which grants the request.
type Provider struct {
	*logintest.Provider
	// CAFile contains the certificate that verifies the provider.
	CAFile string
	keys   []byte

	mu      sync.Mutex
	request url.Values // the authorization request whose code is valid
	claims  logintest.Claims
}

// New serves a provider on l, which clients reach at addr, an IP address with a port.
func New(t *testing.T, l net.Listener, addr string) *Provider {
	t.Helper()
	p, keys := &Provider{Provider: logintest.New(t, l, addr), CAFile: filepath.Join(t.TempDir(), "ca.pem")}, httptest.NewRecorder()
	if err := os.WriteFile(p.CAFile, p.CA, 0o600); err != nil {
		t.Fatal(err)
	}
	p.ServeHTTP(keys, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/keys", http.NoBody))
	p.keys = keys.Body.Bytes()
	p.Repair()
	return p
}

// Repair undoes Break.
func (p *Provider) Repair() { p.Break(p.serve) }

// Authorize grants an authorization request for a user with the given claims, and returns the URL of the response.
func (p *Provider) Authorize(request url.Values, claims logintest.Claims) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.request, p.claims = request, claims
	return request.Get("redirect_uri") + "?" + url.Values{"code": {Code}, "state": {request.Get("state")}}.Encode()
}

func (p *Provider) serve(w http.ResponseWriter, r *http.Request) {
	var body any
	switch r.URL.Path {
	case "/authorize":
		fmt.Fprintf(w, `<!doctype html><link rel="icon" href="data:,"><a id="allow" href="%s">Allow</a>`, html.EscapeString(p.Authorize(r.URL.Query(), nil)))
		return
	case "/keys":
		body = json.RawMessage(p.keys)
	case "/token":
		p.serveToken(w, r)
		return
	default:
		body = map[string]any{
			"issuer": p.Issuer, "jwks_uri": p.Issuer + "/keys", "token_endpoint": p.Issuer + "/token", "authorization_endpoint": p.Issuer + "/authorize",
			"id_token_signing_alg_values_supported": []string{"ES256"},
		}
	}
	reply(w, http.StatusOK, body)
}

func (p *Provider) serveToken(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.PostFormValue("code") != Code || r.PostFormValue("redirect_uri") != p.request.Get("redirect_uri") ||
		oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier")) != p.request.Get("code_challenge") {
		reply(w, http.StatusBadRequest, map[string]string{"error": "invalid_grant"})
		return
	}
	claims := logintest.Claims{"nonce": p.request.Get("nonce")}
	maps.Copy(claims, p.claims)
	reply(w, http.StatusOK, map[string]string{"access_token": "unused", "token_type": "Bearer", "id_token": p.Token(claims)})
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client reports an incomplete response
}
