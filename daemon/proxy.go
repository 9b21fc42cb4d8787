package daemon

import (
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/ingress/proxy"
	"github.com/muster/muster/internal/sharded"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/worker/supervise"
)

// proxyCommand is the hidden command that runs the HTTP proxy.
const proxyCommand = "proxy"

// routeProxy is the HTTP proxy of a cluster membership. It consists of the proxy process and the feed that configures
// it. The process runs while the cluster has routes.
type routeProxy struct {
	*proxy.Feed
	process *onDemand
	hosts   *routeHosts
	socket  string
}

// routeHosts has the newest hosts that the worker has sent to the proxy.
type routeHosts = atomic.Pointer[sharded.Map[*dispatchpb.MeshHost]]

// Set also keeps the hosts for the dashboard, which authenticates the proxy by the certificate of its route.
func (p *routeProxy) Set(hosts sharded.Map[*dispatchpb.MeshHost], excluded []string, index uint64) {
	p.hosts.Store(&hosts)
	p.Feed.Set(hosts, excluded, index)
}

// ControlSocket returns the path at which a manager takes the connections of the API over HTTPS.
func (p *routeProxy) ControlSocket() string { return p.socket }

func proxySocket(cfg Config) string { return filepath.Join(cfg.RunDir, "proxy", "proxy.sock") }

func proxyLog(cfg Config) string { return filepath.Join(cfg.StateDir, "proxy.log") }

// accessLog returns the path of the proxy's access log, or "" if it is turned off.
func accessLog(cfg Config) string {
	if !cfg.RouteAccessLog {
		return ""
	}
	return proxyLog(cfg)
}

func newRouteProxy(r *runtime) *routeProxy {
	cfg, log, p := r.cfg, r.log.With("part", "proxy"), &routeProxy{hosts: &r.routeHosts}
	socket := proxySocket(cfg)
	p.socket = socket
	p.Feed = proxy.NewFeed(proxy.FeedConfig{Socket: socket, Demand: func(needed bool) { p.process.serve(needed) }, Wake: r.wake, Log: log})
	p.process = newOnDemand(supervise.Config{
		Name: "proxy",
		Command: []string{
			proxyCommand, "--state-dir", cfg.StateDir, "--run-dir", cfg.RunDir, "--route-access-log=" + strconv.FormatBool(cfg.RouteAccessLog),
		},
		RunDir:       filepath.Dir(socket),
		Sockets:      []string{socket},
		FirstRestart: time.Millisecond,
		Succeed:      p.Succeed,
		Drain:        proxy.DrainTimeout,
		StateDir:     cfg.StateDir,
		LogFile:      proxyLog(cfg),
		LogSize:      100 << 20,
		Log:          log,
	})
	return p
}

// NewProxyCommand returns the command that serves the cluster's routes. The daemon starts this process, which keeps
// running after the daemon exits.
func NewProxyCommand() *cobra.Command {
	var cfg Config
	cmd := &cobra.Command{
		Use:    proxyCommand,
		Short:  "Serve the cluster's routes on this node (run by the daemon)",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cfg.Complete(); err != nil {
				return err
			}
			go tuneGC(cmd.Context(), proxyGCPercent) // overrides an inherited GOGC, which is meant for the daemon
			run := proxy.Config{Socket: proxySocket(cfg), HTTP: ":80", HTTPS: ":443", Confine: true, Log: cfg.Logger()}
			if cfg.RouteAccessLog {
				run.AccessLog = cmd.OutOrStdout()
			}
			return proxy.Run(cmd.Context(), run)
		},
	}
	cfg.AddFlags(cmd.Flags())
	return cmd
}
