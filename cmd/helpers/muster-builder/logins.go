package main

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/moby/buildkit/session/auth"
	"github.com/moby/moby/api/types/registry"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// logins serves the credentials of X-Registry-Config to BuildKit.
type logins struct {
	auth.UnimplementedAuthServer
	byHost map[string]registry.AuthConfig
}

// parseLogins reads the header. As Docker does, it treats an invalid header as empty.
func parseLogins(header http.Header) *logins {
	var configs map[string]registry.AuthConfig
	if data, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(header.Get("X-Registry-Config"), "=")); err == nil {
		_ = json.Unmarshal(data, &configs)
	}
	l := &logins{byHost: make(map[string]registry.AuthConfig)}
	for address, config := range configs {
		l.byHost[registryHost(address)] = config
	}
	return l
}

// registryHost returns the host of a registry address, such as https://index.docker.io/v1/.
func registryHost(address string) string {
	host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		return "docker.io"
	}
	return host
}

// Register implements session.Attachable.
func (l *logins) Register(s *grpc.Server) { auth.RegisterAuthServer(s, l) }

// Credentials implements auth.AuthServer.
func (l *logins) Credentials(_ context.Context, r *auth.CredentialsRequest) (*auth.CredentialsResponse, error) {
	login := l.byHost[registryHost(r.GetHost())]
	if login.IdentityToken == "" && login.Password != "" {
		return &auth.CredentialsResponse{Username: login.Username, Secret: login.Password}, nil
	}
	// A registry token is returned as Secret only so that BuildKit can distinguish this login from an earlier build's.
	// BuildKit compares the two secrets, and would reuse that build's anonymous login if both were empty. The registry
	// token is never sent to a registry as a secret: BuildKit obtains it from FetchToken and uses it as a bearer token.
	return &auth.CredentialsResponse{Secret: cmp.Or(login.IdentityToken, login.RegistryToken)}, nil
}

// FetchToken implements auth.AuthServer. BuildKit calls it instead of the token server if GetTokenAuthority has
// returned a key for the host.
func (l *logins) FetchToken(_ context.Context, r *auth.FetchTokenRequest) (*auth.FetchTokenResponse, error) {
	token := l.byHost[registryHost(r.GetHost())].RegistryToken
	if token == "" {
		return nil, status.Error(codes.NotFound, "the login has no registry token")
	}
	return &auth.FetchTokenResponse{Token: token}, nil
}

// GetTokenAuthority implements auth.AuthServer.
func (l *logins) GetTokenAuthority(_ context.Context, r *auth.GetTokenAuthorityRequest) (*auth.GetTokenAuthorityResponse, error) {
	key, err := l.authority(r.GetHost(), r.GetSalt())
	if err != nil {
		return nil, err
	}
	return &auth.GetTokenAuthorityResponse{PublicKey: key[ed25519.SeedSize:]}, nil
}

// VerifyTokenAuthority implements auth.AuthServer. The response has NaCl's format: the signature, then the payload.
func (l *logins) VerifyTokenAuthority(_ context.Context, r *auth.VerifyTokenAuthorityRequest) (*auth.VerifyTokenAuthorityResponse, error) {
	key, err := l.authority(r.GetHost(), r.GetSalt())
	if err != nil {
		return nil, err
	}
	return &auth.VerifyTokenAuthorityResponse{Signed: append(ed25519.Sign(key, r.GetPayload()), r.GetPayload()...)}, nil
}

// authority derives a key from a host's registry token. BuildKit shares a token only between builds with the same key.
// Without a registry token, authority returns Unimplemented, which makes BuildKit call Credentials instead.
func (l *logins) authority(host string, salt []byte) (ed25519.PrivateKey, error) {
	token := l.byHost[registryHost(host)].RegistryToken
	if token == "" {
		return nil, status.Error(codes.Unimplemented, "the login has no registry token")
	}
	seed := sha256.Sum256(slices.Concat(salt, []byte(token)))
	return ed25519.NewKeyFromSeed(seed[:]), nil
}
