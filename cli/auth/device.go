package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/https"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/oidc"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
)

const (
	// requestTimeout limits each request to the provider.
	requestTimeout = 30 * time.Second
	// maxWait limits the wait for the user if the provider's device code is valid for longer.
	maxWait = 15 * time.Minute
	// maxProviderError limits the displayed length of a provider's error message, in bytes.
	maxProviderError = 300
)

var errNotConfirmed = errors.New("the login was not confirmed before its code expired: run the command again")

// deviceFlow has the user confirm the login in a browser (RFC 8628) and returns the ID token.
func deviceFlow(ctx context.Context, env *command.Env, p *oidcpb.GetProviderResponse, credentialID string) (string, error) {
	ctx = gooidc.ClientContext(ctx, https.NewClient(p.GetCa(), env.Dial, requestTimeout))
	provider, err := gooidc.NewProvider(ctx, p.GetIssuer())
	if err != nil {
		return "", providerError(ctx, p, err)
	}
	config := oauth2.Config{ClientID: p.GetClientId(), Scopes: p.GetScopes(), Endpoint: provider.Endpoint()}
	config.Endpoint.AuthStyle = oauth2.AuthStyleInParams // a public client has no secret
	if config.Endpoint.DeviceAuthURL == "" {
		return "", providerError(ctx, p, errors.New("it does not support the device authorization grant"))
	}
	code, err := config.DeviceAuth(ctx, gooidc.Nonce(oidc.Nonce(credentialID)))
	if err != nil {
		return "", providerError(ctx, p, err)
	}
	if limit := time.Now().Add(maxWait); code.Expiry.IsZero() || code.Expiry.After(limit) {
		code.Expiry = limit
	}
	if code.Interval < 0 || code.Interval > int64(maxWait/time.Second) { // oauth2 would panic
		return "", providerError(ctx, p, fmt.Errorf("it requires a polling interval of %d seconds", code.Interval))
	}
	fmt.Fprintf(env.Err, "Open %s and confirm the code %s.\nWaiting up to %s for confirmation.\n",
		command.Printable(cmp.Or(code.VerificationURIComplete, code.VerificationURI)), command.Printable(code.UserCode), time.Until(code.Expiry).Round(time.Second))
	token, err := config.DeviceAccessToken(ctx, code)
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

// providerError converts a provider failure to a one-line error.
func providerError(ctx context.Context, p *oidcpb.GetProviderResponse, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	message := err.Error()
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		switch refusal.ErrorCode {
		case "expired_token":
			return errNotConfirmed
		case "access_denied":
			message = "the login was denied"
		}
	}
	return fmt.Errorf("identity provider %s: %s", text.Quote(p.GetIssuer()), command.Printable(text.Clean(message, maxProviderError)))
}
