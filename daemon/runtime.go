package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/client"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/daemon/internal/bootid"
	"github.com/muster/muster/daemon/internal/builder"
	"github.com/muster/muster/daemon/internal/diskwatch"
	"github.com/muster/muster/daemon/internal/hostcheck"
	"github.com/muster/muster/daemon/internal/hostwatch"
	"github.com/muster/muster/daemon/internal/imageservice"
	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/ingress/dns/dnsfeed"
	"github.com/muster/muster/ingress/proxy"
	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/api/nodeevents"
	"github.com/muster/muster/internal/host/apparmor"
	"github.com/muster/muster/internal/host/crun"
	"github.com/muster/muster/internal/volume/freeze"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/standalone"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/files"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/logship"
	"github.com/muster/muster/worker/supervise"
	"github.com/muster/muster/worker/tasklog"
	"github.com/muster/muster/worker/trouble"
	"github.com/muster/muster/worker/volumes"
)

// LoggerCommand is the hidden command that runs the task logger.
const LoggerCommand = "logger"

// childGrace is the grace period for stopping the logger, the resolver and the on-demand child processes.
const childGrace = 5 * time.Second

// runtime holds the components that the node needs to run containers. They live as long as the
// daemon, except for the logger and the DNS resolver, which run on demand.
type runtime struct {
	cfg  Config
	log  *slog.Logger
	sock *socket
	host *hostcheck.Host
	// appArmor is the default AppArmor profile of containers, or "" if the host has none.
	appArmor string
	crun     crun.Runtime
	// dockerSock is kept open by the logger.
	dockerSock *socket
	routeHosts routeHosts
	// managed is nil if containerd is external.
	managed      *containerd.Managed
	address      string // containerd's socket
	client       *client.Client
	images       *images.Store
	imageService imageservice.Server
	volumes      *volumes.Store
	gate         freeze.Gate
	freezer      *freeze.Freezer
	files        *files.Store
	builder      *builder.Service
	diskWatch    *diskwatch.Watch
	hostWatch    *hostwatch.Watch
	events       nodeevents.Log
	names        *dnsfeed.Feed
	standalone   *standalone.Host
	// troubles has the node's findings. member is true while the node runs as a member of a cluster.
	troubles *trouble.Watch
	canary   *containerd.Canary
	member   atomic.Bool
	// executor and logs serve only the standalone containers. Each cluster membership has its own executor and log
	// shipper for its tasks.
	executor         *containerd.Executor
	logs             *logship.Shipper
	children         *children
	logger, resolver atomic.Pointer[supervise.Child] // nil until their first use
	// callEndpoints calls the managers about the connections of standalone containers to the cluster's networks.
	callEndpoints func(ctx context.Context, do func(context.Context, dispatchpb.EndpointServiceClient) error) error
	fetch         files.Fetch // fetches secrets and configs from managers
	// proxies compares the HTTP proxy with those of the other nodes.
	proxies proxy.Cluster
	// wake requests a replica from the managers for services that have waiting connections.
	wake func(ctx context.Context, serviceIDs []string) error
	// imageTags connects the image store to the cluster's records of tags.
	imageTags node.ImageTags
	// key is this node's WireGuard key. encryption runs userspace WireGuard if the kernel has no
	// support for it.
	key        wireguard.Key
	encryption *onDemand
	// boot has no ID if the run directory cannot store it.
	boot bootid.Boot
}

func newRuntime(ctx context.Context, cfg Config, sock, dockerSock *socket, peers images.Fetcher, fetch files.Fetch, log *slog.Logger) (*runtime, error) {
	r := &runtime{cfg: cfg, log: log, sock: sock, dockerSock: dockerSock, fetch: fetch, encryption: newEncryption(cfg, log)}
	var err error
	if r.host, err = hostcheck.New(cfg.containerdDir(), r.member.Load); err != nil {
		return nil, err
	}
	if r.key, err = wireguard.LoadKey(filepath.Join(cfg.RunDir, "wireguard", "key")); err != nil {
		return nil, err
	}
	if r.boot, err = bootid.Load(cfg.RunDir); err != nil {
		log.WarnContext(ctx, "the timeline will not show the reboots of this host", "err", err)
	}
	if r.appArmor, err = apparmor.LoadDefault(ctx); err != nil {
		log.WarnContext(ctx, "cannot load the default AppArmor profile", "containers_confined", r.appArmor != "", "err", err)
	}
	if r.appArmor == "" && apparmor.Manageable() {
		r.host.AppArmorFailure = err
	}
	if err := r.initCrun(ctx); err != nil {
		return nil, err
	}
	if r.volumes, err = r.volumeStore(); err != nil {
		return nil, err
	}
	r.files = files.New(filepath.Join(cfg.RunDir, "secrets"), fetch)
	r.files.StateDir = cfg.StateDir
	r.names = newFeed(cfg, log.With("part", "names"))
	r.children = r.newChildren()
	if err := r.connectContainerd(); err != nil {
		return nil, err
	}
	r.images = images.New(images.Config{
		Client: r.client, Namespace: containerd.Namespace, CertsDir: cfg.HostsDir, Fetcher: peers, Log: log.With("part", "images"),
		Observer: &r.imageService.Node, Cluster: &r.imageTags, RegistryStall: cfg.RegistryStall,
	})
	r.builder = r.newBuilder()
	r.diskWatch = newDiskWatch(r)
	r.hostWatch = newHostWatch(r)
	return r, r.initStandalone(ctx)
}

// connectContainerd creates the client of the external containerd, or else of a managed one.
func (r *runtime) connectContainerd() (err error) {
	r.address = r.cfg.Containerd
	if r.address == "" {
		dir, err := binDir(r.cfg)
		if err != nil {
			return err
		}
		r.managed, err = containerd.NewManaged(containerd.ManagedConfig{
			BinDir:   dir,
			StateDir: r.cfg.containerdDir(),
			RunDir:   filepath.Join(r.cfg.RunDir, "containerd"),
			Log:      r.log,
		})
		if err != nil {
			return err
		}
		r.address = r.managed.Address()
	} else if _, err := os.Stat(r.address); err != nil {
		return fmt.Errorf("--containerd: %w: is that containerd running?", err)
	}
	r.client, err = containerd.Connect(r.address, containerd.Namespace)
	return err
}

// containerdDir returns the state directory of the managed containerd, or "" if containerd is external.
func (c *Config) containerdDir() string {
	if c.Containerd != "" {
		return ""
	}
	return filepath.Join(c.StateDir, "containerd")
}

// newLogger creates the child process that writes the logs of all tasks. The logger is a subcommand of this binary, so
// that there is only one binary. Because the logger runs as long as there are containers, it also keeps the listener of
// docker.sock open across daemon restarts. The callback "inherited" returns that listener's file.
func newLogger(cfg Config, inherited func() (*os.File, error), log *slog.Logger) (*supervise.Child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the muster binary: %w", err)
	}
	return supervise.New(supervise.Config{
		Name:  "logger",
		Holds: inherited,
		Command: []string{
			self, LoggerCommand, "--state-dir", cfg.StateDir, "--run-dir", cfg.RunDir,
			"--task-log-max-size", strconv.FormatUint(cfg.LogMaxSize, 10),
			"--task-log-max-files", strconv.FormatUint(uint64(cfg.LogMaxFiles), 10),
		},
		// RunDir is unset, so the logger is not restarted if the run directory is recreated. A restart is not needed,
		// because the running logger finds the new pipe directory. A restart would also be harmful, because a new
		// logger could not read the old, unlinked pipes.
		StateDir: cfg.StateDir,
		LogFile:  filepath.Join(cfg.StateDir, "logger.log"),
		Log:      log,
	}), nil
}

// newShipper creates the shipper that runs the log drivers in this process.
func newShipper(cfg Config, ofStandalone bool, log *slog.Logger) *logship.Shipper {
	limits := tasklog.Limits{MaxSize: int64(cfg.LogMaxSize), MaxFiles: int(cfg.LogMaxFiles)}
	return logship.New(logship.Config{StateDir: cfg.StateDir, Limits: limits, Standalone: ofStandalone, Log: log.With("part", "logship")})
}

// run runs the components until ctx is done. containerd stops last, so that a container that is being started or
// cleaned up is not left in an intermediate state.
func (r *runtime) run(ctx context.Context) error {
	r.children.adopt(ctx)
	last, stop := context.WithCancel(context.WithoutCancel(ctx))
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return r.runContainerd(last) })
	go r.freezer.RunAbandonedHooks(ctx)
	g.Go(func() error { return r.logs.Run(ctx) })
	g.Go(func() error { return r.host.Run(ctx) })
	g.Go(func() error { return r.diskWatch.Run(ctx) })
	g.Go(func() error { return volumes.Local{Store: r.volumes}.RunAnonymous(ctx, r.log.With("part", "volumes")) })
	g.Go(func() error { return r.tuneHost(ctx) })
	g.Go(func() error {
		defer stop()
		var tests sync.WaitGroup
		defer tests.Wait()
		tests.Go(func() { r.canary.Run(ctx, r.executor, r.explainsStarts) })
		return r.standalone.Run(ctx)
	})
	return g.Wait()
}

// runContainerd keeps the managed containerd running until ctx is done. It then stops containerd, so that the
// next daemon starts its own bundled version. Containers belong to their shims and keep running.
func (r *runtime) runContainerd(ctx context.Context) error {
	go r.builder.CleanUp(ctx)
	if r.managed == nil {
		<-ctx.Done()
		r.builder.Close()
		return r.client.Close()
	}
	err := r.managed.Run(ctx)
	r.builder.Close()
	return errors.Join(err, r.managed.Stop(context.WithoutCancel(ctx)), r.client.Close())
}

// runMember runs the components that only a cluster member needs, until ctx is done.
func (r *runtime) runMember(ctx context.Context, logs *logship.Shipper, routes *routeProxy) error {
	release, err := r.children.demand(ctx)
	if err != nil {
		return err
	}
	r.member.Store(true)
	defer r.member.Store(false)
	g, running := errgroup.WithContext(ctx)
	g.Go(func() error { return logs.Run(running) })
	g.Go(func() error { return r.encryption.run(running) })
	g.Go(func() error { return routes.process.run(running) })
	g.Go(func() error { return routes.Run(running) })
	err = g.Wait()
	release()
	return errors.Join(err, r.children.stopIdle(context.WithoutCancel(ctx)))
}

// version returns containerd's version, or "" if containerd does not respond within a second.
func (r *runtime) version(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	v, err := r.client.Version(ctx)
	if err != nil {
		return ""
	}
	return v.Version
}

// pid returns the PID of the managed containerd, or 0 if containerd is external or not running.
func (r *runtime) pid() int {
	if r.managed == nil {
		return 0
	}
	return r.managed.Pid()
}
