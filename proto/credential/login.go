// Package credential handles confidential data: the encoding of registry logins, and the redaction
// of messages before they are shown.
package credential

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
)

// Login is a registry login in the format of Docker's X-Registry-Auth header. The zero value means
// no login.
type Login struct {
	Username      string `json:"username"`
	Password      string `json:"password"`
	IdentityToken string `json:"identitytoken"`
	RegistryToken string `json:"registrytoken,omitempty"`
	ServerAddress string `json:"serveraddress"`
}

// Parse decodes base64 JSON in either alphabet, with or without padding. An empty string yields the
// zero Login. The error is an errdefs.ErrInvalidArgument and never quotes the input.
func Parse(header string) (Login, error) {
	var l Login
	if header == "" {
		return l, nil
	}
	raw, ok := decode(header)
	if !ok || json.Unmarshal(raw, &l) != nil {
		return Login{}, fmt.Errorf("registry credential: want base64 JSON as in X-Registry-Auth: %w", errdefs.ErrInvalidArgument)
	}
	return l, nil
}

func decode(s string) ([]byte, bool) {
	for _, alphabet := range []*base64.Encoding{base64.URLEncoding, base64.StdEncoding, base64.RawURLEncoding, base64.RawStdEncoding} {
		if raw, err := alphabet.DecodeString(s); err == nil {
			return raw, true
		}
	}
	return nil, false
}

// Header is the inverse of Parse. It returns "" for the zero Login.
func (l Login) Header() string {
	if l == (Login{}) {
		return ""
	}
	raw, err := json.Marshal(l)
	if err != nil {
		panic(err) // marshaling strings cannot fail
	}
	return base64.URLEncoding.EncodeToString(raw)
}

// hubHost is the registry endpoint of Docker Hub (docker.io).
const hubHost = "registry-1.docker.io"

// HubAddress is the server address that Docker's tools use for Docker Hub in logins.
const HubAddress = "https://index.docker.io/v1/"

// Host returns the host and port of a login's address, such as https://example.com/v2/.
func Host(address string) string {
	address = strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://")
	host, _, _ := strings.Cut(address, "/")
	return host
}

// For returns the credentials to send to host. It returns the result of UserAndSecret only if host, including its port,
// is the registry's endpoint or the login's server address. Other hosts, such as mirrors, get no credentials.
func (l Login) For(registry, host string) (user, secret string) {
	if host == "" || host != registry && host != l.ServerAddress && (registry != "docker.io" || host != hubHost) {
		return "", ""
	}
	return l.UserAndSecret()
}

// UserAndSecret returns the login in the form that containerd's authorizer expects. The authorizer treats a
// secret with an empty user as a token.
func (l Login) UserAndSecret() (user, secret string) {
	switch {
	case l.IdentityToken != "":
		return "", l.IdentityToken
	case l.RegistryToken != "":
		return "", l.RegistryToken
	default:
		return l.Username, l.Password
	}
}
