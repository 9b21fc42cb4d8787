// Package sso obtains ID tokens from an OpenID Connect provider with the authorization code flow and PKCE.
package sso

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/muster/muster/internal/https"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/oidc"
	"github.com/muster/muster/proto/userkey"
)

const (
	// Lifetime is how long a user can take to sign in at the provider.
	Lifetime = 10 * time.Minute
	// maxPending limits the flows that have started but not finished. A new flow evicts the oldest.
	maxPending = 1024
	// requestTimeout limits each request to the provider.
	requestTimeout = 10 * time.Second
	// maxProviderError limits the displayed length of a provider's error message, in bytes.
	maxProviderError = 300
)

// Attempt describes the browser that starts a flow.
type Attempt struct {
	// Browser is a secret that only this browser has.
	Browser string
	// RedirectURI receives the provider's response.
	RedirectURI string
	// Next is the path to open after sign-in.
	Next string
	// Replaces is the ID of the browser's current session, if any.
	Replaces string
}

// Flow is a sign-in that is waiting for the provider's response.
type Flow struct {
	Attempt
	// CredentialID is the credential that the ID token's nonce refers to. Its key is discarded, so only a caller on the
	// daemon's socket can act with the credential.
	CredentialID string

	state, verifier, issuer string
	expires                 time.Time
	provider                *gooidc.Provider
	config                  oauth2.Config
	ca                      []byte
	dial                    https.Dial
}

// Flows holds the pending flows. The zero value is ready for use.
type Flows struct {
	mu      sync.Mutex
	pending []*Flow // oldest first
}

// Start starts a flow and returns the provider's URL that the browser must open.
func (fs *Flows) Start(ctx context.Context, o *clusterpb.OIDC, dial https.Dial, a Attempt) (string, error) {
	f := &Flow{
		Attempt: a, CredentialID: userkey.NewToken().ID(), state: rand.Text(), verifier: oauth2.GenerateVerifier(),
		issuer: o.GetIssuer(), expires: time.Now().Add(Lifetime), ca: o.GetCa(), dial: dial,
	}
	var err error
	if f.provider, err = gooidc.NewProvider(f.withClient(ctx), f.issuer); err != nil {
		return "", f.unavailable("cannot fetch its configuration: " + err.Error())
	}
	f.config = oauth2.Config{
		ClientID: o.GetClientId(), ClientSecret: o.GetClientSecret(), Scopes: oidc.Scopes(o), Endpoint: f.provider.Endpoint(), RedirectURL: a.RedirectURI,
	}
	f.config.Endpoint.AuthStyle = oauth2.AuthStyleInParams // auto-detection would send a code twice
	if !strings.HasPrefix(f.config.Endpoint.AuthURL, "https://") {
		return "", f.unavailable("it has no https authorization endpoint")
	}
	fs.add(f)
	return f.config.AuthCodeURL(f.state, gooidc.Nonce(oidc.Nonce(f.CredentialID)), oauth2.S256ChallengeOption(f.verifier)), nil
}

func (fs *Flows) add(f *Flow) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.pending = append(slices.DeleteFunc(fs.pending, (*Flow).expired), f)
	if len(fs.pending) > maxPending {
		fs.pending = slices.Delete(fs.pending, 0, 1)
	}
}

// Take removes and returns the flow that a response belongs to. It returns nil if the flow is unknown, has expired or
// was started by another browser.
func (fs *Flows) Take(state, browser string) *Flow {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	i := slices.IndexFunc(fs.pending, func(f *Flow) bool { return equal(f.state, state) && equal(f.Browser, browser) && !f.expired() })
	if i < 0 {
		return nil
	}
	f := fs.pending[i]
	fs.pending = slices.Delete(fs.pending, i, i+1)
	return f
}

// IDToken exchanges the provider's response, which is the query of the redirect URI, for an ID token.
func (f *Flow) IDToken(ctx context.Context, response url.Values) (string, error) {
	switch code := response.Get("error"); {
	case response.Has("iss") && response.Get("iss") != f.issuer: // RFC 9207
		return "", f.unauthenticated("the response is from another issuer")
	case code != "":
		return "", f.rejection(code, response.Get("error_description"))
	}
	ctx = f.withClient(ctx)
	token, err := f.config.Exchange(ctx, response.Get("code"), oauth2.VerifierOption(f.verifier))
	if rejected, ok := errors.AsType[*oauth2.RetrieveError](err); ok && rejected.ErrorCode != "" {
		return "", f.rejection(rejected.ErrorCode, rejected.ErrorDescription)
	}
	if err != nil {
		return "", f.unavailable("cannot fetch the ID token: " + err.Error())
	}
	raw, _ := token.Extra("id_token").(string)
	if raw == "" {
		return "", f.unavailable("it sent no ID token")
	}
	// The leader verifies the token too, but does not require a nonce, because tokens from the device flow have none.
	// The nonce is therefore checked here.
	switch id, err := f.provider.VerifierContext(ctx, &gooidc.Config{ClientID: f.config.ClientID}).Verify(ctx, raw); {
	case err != nil:
		return "", f.unauthenticated("invalid ID token: " + err.Error())
	case id.Nonce != oidc.Nonce(f.CredentialID):
		return "", f.unauthenticated("the ID token was issued for another sign-in")
	}
	return raw, nil
}

func (f *Flow) expired() bool { return !time.Now().Before(f.expires) }

func (f *Flow) withClient(ctx context.Context) context.Context {
	return gooidc.ClientContext(ctx, https.NewClient(f.ca, f.dial, requestTimeout))
}

// rejection converts an OAuth error response. Providers report a wrong redirect URI with various codes.
func (f *Flow) rejection(code, description string) error {
	message := f.describe("it rejected the sign-in: " + strings.TrimSuffix(code+": "+description, ": "))
	if code != "access_denied" {
		message += " (redirect URI " + f.RedirectURI + ")"
	}
	return errdefs.ErrUnauthenticated.WithMessage(message)
}

func (f *Flow) unavailable(problem string) error {
	return errdefs.ErrUnavailable.WithMessage(f.describe(problem))
}

func (f *Flow) unauthenticated(problem string) error {
	return errdefs.ErrUnauthenticated.WithMessage(f.describe(problem))
}

// describe names the provider and limits a problem's description, which may contain text from the provider.
func (f *Flow) describe(problem string) string {
	return fmt.Sprintf("identity provider %s: %s", text.Quote(f.issuer), text.Clean(problem, maxProviderError))
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
