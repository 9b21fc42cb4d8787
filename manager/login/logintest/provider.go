// Package logintest is an OpenID Connect provider for tests. It serves discovery, keys and
// the device flow over TLS, on any listener.
package logintest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"golang.org/x/oauth2"
)

// ClientID is the provider's only registered client.
const ClientID = "muster"

// Claims override the claims of a valid token for Alice in the group dev. A nil value removes a
// claim.
type Claims map[string]any

// Provider is a running provider. It is safe for use by several goroutines.
type Provider struct {
	Issuer string
	// CA is the PEM certificate that clients use to verify the provider.
	CA []byte

	t      testing.TB
	server *http.Server

	mu        sync.Mutex
	key       *ecdsa.PrivateKey
	requests  int
	fault     http.HandlerFunc
	claims    Claims
	errorCode string
	params    url.Values // parameters of the last device flow request
	polls     int
	secret    string
	lost      []http.HandlerFunc
}

// New serves a provider on l, which clients reach at addr, an IP address with a port.
func New(t testing.TB, l net.Listener, addr string) *Provider {
	t.Helper()
	p := &Provider{Issuer: "https://" + addr, t: t}
	p.RotateKey()
	host, _, err := net.SplitHostPort(addr)
	p.must(err)
	template := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(host)}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, p.key.Public(), p.key)
	p.must(err)
	p.CA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	config := &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: p.key}}}
	p.server = &http.Server{Handler: p, ReadHeaderTimeout: time.Minute}
	go p.server.Serve(tls.NewListener(l, config)) //nolint:errcheck // Serve returns an error after Close
	return p
}

// Close stops the provider.
func (p *Provider) Close() { _ = p.server.Close() }

func (p *Provider) must(err error) {
	if err != nil {
		p.t.Error(err)
	}
}

// RotateKey replaces the signing key, and withdraws the old one.
func (p *Provider) RotateKey() {
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	p.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	p.must(err)
}

// Requests returns the number of requests that the provider has received.
func (p *Provider) Requests() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests
}

// Break routes all requests to the given handler. A nil handler restores normal operation.
func (p *Provider) Break(fault http.HandlerFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fault = fault
}

// Answer sets the result that future device flows return on their second poll. The result is a token
// with the given claims or, if errorCode is not empty, that error code.
func (p *Provider) Answer(claims Claims, errorCode string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claims, p.errorCode = claims, errorCode
}

// RequireSecret makes polls fail without the client secret, like Google's provider.
func (p *Provider) RequireSecret(secret string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.secret = secret
}

// LosePolls routes the next polls to the given handlers, one poll per handler.
func (p *Provider) LosePolls(faults ...http.HandlerFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lost = faults
}

// Token returns an ID token.
func (p *Provider) Token(claims Claims) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tokenLocked(claims, "")
}

func (p *Provider) tokenLocked(claims Claims, nonce string) string {
	all := Claims{
		"iss": p.Issuer, "aud": ClientID, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(), "nonce": nonce,
		"sub": "1", "email": "alice@example.com", "email_verified": true, "groups": []string{"dev"},
	}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	payload, err := json.Marshal(all)
	p.must(err)
	return oidctest.SignIDToken(p.key, "key", oidc.ES256, string(payload))
}

// ServeHTTP implements [http.Handler].
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	p.requests++
	serve := p.fault
	if serve == nil {
		serve = p.handlerLocked(r)
	}
	p.mu.Unlock()
	serve(w, r)
}

func (p *Provider) handlerLocked(r *http.Request) http.HandlerFunc {
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		return p.reply(http.StatusOK, map[string]any{
			"issuer": p.Issuer, "jwks_uri": p.Issuer + "/keys", "token_endpoint": p.Issuer + "/token", "device_authorization_endpoint": p.Issuer + "/device",
			"id_token_signing_alg_values_supported": []string{oidc.ES256, "HS256", "none"},
		})
	case "/keys":
		keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: p.key.Public(), KeyID: "key", Algorithm: oidc.ES256}}}
		return keys.ServeHTTP
	case "/device":
		if r.PostFormValue("client_id") != ClientID {
			return p.reject("invalid_client")
		}
		if r.PostFormValue("code_challenge_method") != "S256" { // as Keycloak does if the client must use PKCE
			return p.reject("invalid_request")
		}
		p.params, p.polls = r.PostForm, 0
		return p.reply(http.StatusOK, map[string]any{"device_code": "secret", "user_code": "WDJB-MJHT", "verification_uri": p.Issuer + "/activate", "expires_in": 30, "interval": 1})
	case "/token":
		if len(p.lost) > 0 {
			fault := p.lost[0]
			p.lost = p.lost[1:]
			return fault
		}
		switch p.polls++; {
		case r.PostFormValue("client_secret") != p.secret:
			return p.reject("invalid_client")
		case oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier")) != p.params.Get("code_challenge"):
			return p.reject("invalid_grant")
		case r.PostFormValue("device_code") != "secret" || r.PostFormValue("client_id") != ClientID:
			return p.reject("invalid_grant")
		case p.polls == 1:
			return p.reject("authorization_pending")
		case p.errorCode != "":
			return p.reject(p.errorCode)
		}
		return p.reply(http.StatusOK, map[string]any{"access_token": "unused", "token_type": "Bearer", "id_token": p.tokenLocked(p.claims, p.params.Get("nonce"))})
	}
	return http.NotFound
}

func (p *Provider) reject(code string) http.HandlerFunc {
	return p.reply(http.StatusBadRequest, map[string]any{"error": code})
}

func (p *Provider) reply(status int, body map[string]any) http.HandlerFunc {
	data, err := json.Marshal(body)
	p.must(err)
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_, _ = w.Write(data)
	}
}
