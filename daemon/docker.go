package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"

	"github.com/containerd/errdefs"
	"github.com/spf13/pflag"

	dockerapi "github.com/muster/muster/gateway/docker"
)

// DockerConfig configures where the daemon serves Docker's Engine API in addition to docker.sock in
// its run directory.
type DockerConfig struct {
	// Link is an optional second path for that socket.
	Link string
	// Addr is [IP]:PORT; empty disables TCP. If it is set, the TLS field must specify a certificate.
	Addr string
	TLS  dockerapi.TLS
}

func (c *DockerConfig) addFlags(set *pflag.FlagSet) {
	set.StringVar(&c.Link, "docker-socket", "", "also expose the Docker API socket at this `path`, such as /var/run/docker.sock")
	set.StringVar(&c.Addr, "docker-addr", "", "serve the Docker API with mutual TLS on this `address`, [IP]:PORT")
	set.StringVar(&c.TLS.CertFile, "docker-cert", "", "PEM `file` with the certificate of --docker-addr")
	set.StringVar(&c.TLS.KeyFile, "docker-key", "", "PEM `file` with the key of --docker-cert")
	set.StringVar(&c.TLS.ClientCA, "docker-client-ca", "", "PEM `file` with the CAs whose client certificates grant root access on --docker-addr")
}

// address validates the flags. The returned address is invalid if TCP is disabled.
func (c *DockerConfig) address() (addr netip.AddrPort, err error) {
	if c.Addr == "" && c.TLS.CertFile+c.TLS.KeyFile+c.TLS.ClientCA == "" {
		return addr, nil
	}
	if c.Addr == "" || c.TLS.CertFile == "" || c.TLS.KeyFile == "" {
		return addr, fmt.Errorf("--docker-addr, --docker-cert and --docker-key must be used together, and --docker-client-ca requires them: "+
			"the Docker API is served over TCP only with mutual TLS: %w", errdefs.ErrInvalidArgument)
	}
	if addr, err = listenAddress("--docker-addr", c.Addr, 2376); err != nil {
		return addr, err
	}
	if err := c.TLS.Check(); err != nil {
		return addr, fmt.Errorf("--docker-addr: %w: %w", err, errdefs.ErrInvalidArgument)
	}
	return addr, nil
}

func (c *Config) dockerSocket() string { return filepath.Join(c.RunDir, "docker.sock") }

// newDockerAPI opens the port of the Engine API, if one is configured. Like the CLI, the API server is
// a client of the daemon's socket.
func newDockerAPI(cfg Config, sock *socket, log *slog.Logger) (dockerapi.Server, error) {
	server := dockerapi.Server{
		Socket: sock, Log: log.With("part", "dockerapi"),
		Dial: func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", cfg.Socket())
		},
	}
	addr, err := cfg.Docker.address()
	if err != nil || !addr.IsValid() {
		return server, err
	}
	listener, err := tcp{}.Listen(addr.String())
	if err != nil {
		return server, fmt.Errorf("--docker-addr: %w", err)
	}
	server.Remote, server.TLS = listener, cfg.Docker.TLS
	return server, nil
}
