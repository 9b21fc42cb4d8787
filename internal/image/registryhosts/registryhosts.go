// Package registryhosts configures containerd's registry client with a user's login, and applies the same timeouts,
// mirror fallback and rate limit handling to lookups, pulls, pushes and builds.
package registryhosts

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/containerd/v2/core/remotes/docker/config"

	"github.com/muster/muster/proto/credential"
)

const (
	// ResponseTimeout is how long each host may take to resolve a name. It equals containerd's timeout for a response.
	ResponseTimeout = 30 * time.Second
	// DefaultStall is the time without data after which a pull or a push fails. The time is long because caches fetch
	// or scan a layer before they respond, and registries verify an uploaded layer. containerd's CRI plugin has the
	// same default.
	DefaultStall = 5 * time.Minute
	// connectTimeout limits the name lookup and the TCP handshake. It allows for one unresponsive DNS server.
	connectTimeout = 10 * time.Second
	// mirrorConnectTimeout replaces connectTimeout if another host can be tried.
	mirrorConnectTimeout = 5 * time.Second
	// demotionPeriod is how long an unresponsive mirror stays demoted. A demoted mirror is tried after the
	// registry instead of before it.
	demotionPeriod = time.Minute
)

// Client opens registries and tracks their unresponsive mirrors. Its zero value is ready to use, and it is safe for
// concurrent use.
type Client struct {
	// dial replaces the host's network in tests.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// unresponsive maps a mirror's host to the time of its last timeout.
	unresponsive sync.Map
}

// Open returns the registry with the given name, and the mirrors that hosts.toml in certsDir configures. Only the
// registry receives the login. The result serves one operation, such as a pull.
func (c *Client) Open(ctx context.Context, certsDir, name string, login credential.Login) *Registry {
	isDefault := true
	hosts, err := config.ConfigureHosts(ctx, config.HostOptions{
		HostDir: config.HostDirFromRoot(certsDir),
		Credentials: func(host string) (user, secret string, err error) {
			user, secret = login.For(name, host)
			return user, secret, nil
		},
		// containerd calls UpdateClient with the default client first. Each later client is a copy of the
		// default client, plus one host's settings. Change only the default client, so that a host's own
		// dial_timeout is not overwritten.
		UpdateClient: func(client *http.Client) error {
			if t, ok := client.Transport.(*http.Transport); ok && isDefault {
				// No response header timeout: a caching mirror fetches or scans a layer before it responds,
				// and a registry verifies an uploaded layer before it responds. The caller's stall timeout
				// limits these requests.
				t.DialContext, t.ResponseHeaderTimeout = c.connect, 0
			}
			isDefault = false
			return nil
		},
	})(name)
	if err == nil && len(hosts) == 0 {
		err = fmt.Errorf("the hosts.toml of %s has no hosts", name)
	}
	for i, h := range hosts {
		if _, secret := login.For(name, h.Host); secret != "" && login.RegistryToken != "" {
			hosts[i].Authorizer = bearer{h.Host, login.RegistryToken}
		}
	}
	return &Registry{Timeout: ResponseTimeout, client: c, name: name, hosts: hosts, err: err}
}

// mirrorKey marks the context of a request to a mirror.
type mirrorKey struct{}

func (c *Client) connect(ctx context.Context, network, addr string) (net.Conn, error) {
	timeout := connectTimeout
	if ctx.Value(mirrorKey{}) != nil {
		timeout = mirrorConnectTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if c.dial != nil {
		return c.dial(ctx, network, addr)
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

func (c *Client) isDemoted(mirror string) bool {
	value, _ := c.unresponsive.Load(mirror)
	at, ok := value.(time.Time)
	return ok && time.Since(at) < demotionPeriod
}

// bearer presents a token that the registry itself accepts. containerd's authorizer cannot be used, because it
// would send the token to the token server as a refresh token.
type bearer struct{ host, token string }

// Authorize adds the token, unless the registry has directed the request to another host.
func (b bearer) Authorize(_ context.Context, r *http.Request) error {
	if r.URL.Host == b.host {
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return nil
}

// AddResponses fails, because a rejected token cannot be renewed.
func (b bearer) AddResponses(context.Context, []*http.Response) error {
	return fmt.Errorf("%s rejected the registry token: %w", b.host, docker.ErrInvalidAuthorization)
}
