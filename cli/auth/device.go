package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/https"
	"github.com/muster/muster/internal/retryafter"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/oidc"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
)

const (
	// requestTimeout limits each request to the provider.
	requestTimeout = 30 * time.Second
	// maxWait limits the wait for the user if the provider's device code is valid for longer.
	maxWait = 15 * time.Minute
	// defaultInterval is the polling interval if the provider specifies none, and maxBackoff limits its growth after
	// failures. Both are in seconds.
	defaultInterval, maxBackoff = 5, 30
	// maxProviderError limits the displayed length of a provider's error message, in bytes.
	maxProviderError = 300
)

var errNotConfirmed = errors.New("the login was not confirmed before its code expired: run the command again")

// deviceFlow prompts the user to confirm the login in a browser (RFC 8628), and then returns the ID token.
func deviceFlow(ctx context.Context, env *command.Env, p *oidcpb.GetProviderResponse, credentialID string) (string, error) {
	ctx = gooidc.ClientContext(ctx, https.NewClient(p.GetCa(), env.Dial, requestTimeout))
	provider, err := gooidc.NewProvider(ctx, p.GetIssuer())
	if err != nil {
		return "", providerError(ctx, p, err)
	}
	config := oauth2.Config{ClientID: p.GetClientId(), ClientSecret: p.GetClientSecret(), Scopes: p.GetScopes(), Endpoint: provider.Endpoint()}
	config.Endpoint.AuthStyle = oauth2.AuthStyleInParams // auto-detection would send each poll twice
	if config.Endpoint.DeviceAuthURL == "" {
		return "", providerError(ctx, p, errors.New("it does not support the device authorization grant"))
	}
	// Always send a PKCE challenge, because Keycloak can require PKCE in this flow. This is safe with other providers,
	// which must ignore unknown parameters (RFC 8628, 3.1).
	verifier := oauth2.GenerateVerifier()
	options := []oauth2.AuthCodeOption{gooidc.Nonce(oidc.Nonce(credentialID)), oauth2.S256ChallengeOption(verifier)}
	// Add the client secret explicitly. Package oauth2 adds it only to the requests that poll for the token.
	if config.ClientSecret != "" {
		options = append(options, oauth2.SetAuthURLParam("client_secret", config.ClientSecret))
	}
	code, err := config.DeviceAuth(ctx, options...)
	if err != nil {
		return "", providerError(ctx, p, err)
	}
	if limit := time.Now().Add(maxWait); code.Expiry.IsZero() || code.Expiry.After(limit) {
		code.Expiry = limit
	}
	// Reject an out-of-range polling interval, which could make package oauth2 panic.
	if code.Interval < 0 || code.Interval > int64(maxWait/time.Second) {
		return "", providerError(ctx, p, fmt.Errorf("it requires a polling interval of %d seconds", code.Interval))
	}
	fmt.Fprintf(env.Err, "Open %s and confirm the code %s.\nWaiting up to %s for confirmation.\n",
		command.Printable(cmp.Or(code.VerificationURIComplete, code.VerificationURI)), command.Printable(code.UserCode), time.Until(code.Expiry).Round(time.Second))
	token, err := poll(ctx, &config, code, verifier, func(err error) {
		fmt.Fprintf(env.Err, "Retrying after an error: %v\n", providerError(ctx, p, err))
	})
	if err != nil && !time.Now().Before(code.Expiry) {
		return "", errNotConfirmed
	}
	if err != nil {
		return "", providerError(ctx, p, err)
	}
	idToken, _ := token.Extra("id_token").(string)
	if idToken == "" {
		return "", providerError(ctx, p, errors.New("it sent no ID token"))
	}
	return idToken, nil
}

// poll waits for the token until the code expires. oauth2 gives up at the first failed request, so poll
// passes a temporary failure to the warn callback and continues with a longer interval (RFC 8628, 3.5).
func poll(ctx context.Context, config *oauth2.Config, code *oauth2.DeviceAuthResponse, verifier string, warn func(error)) (*oauth2.Token, error) {
	for {
		token, err := config.DeviceAccessToken(ctx, code, oauth2.VerifierOption(verifier))
		_, temporary := errors.AsType[*url.Error](err)
		var delay time.Duration
		if oauthErr, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
			status := oauthErr.Response.StatusCode
			temporary, delay = status >= http.StatusInternalServerError || status == http.StatusTooManyRequests, retryafter.Of(oauthErr.Response.Header)
		}
		if !temporary || ctx.Err() != nil || !time.Now().Before(code.Expiry) {
			return token, err
		}
		warn(err)
		code.Interval = max(code.Interval, min(2*cmp.Or(code.Interval, defaultInterval), maxBackoff))
		wait.Sleep(ctx, min(delay, time.Until(code.Expiry)))
	}
}

// providerError converts a provider failure to a one-line error.
func providerError(ctx context.Context, p *oidcpb.GetProviderResponse, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	message := err.Error()
	if oauthErr, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		switch oauthErr.ErrorCode {
		case "expired_token":
			return errNotConfirmed
		case "access_denied":
			message = "the login was denied"
		}
	}
	return fmt.Errorf("identity provider %s: %s", text.Quote(p.GetIssuer()), command.Printable(text.Clean(message, maxProviderError)))
}
