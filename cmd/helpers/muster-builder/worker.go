package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"

	containerd "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/remotes/docker/config"
	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/executor"
	"github.com/moby/buildkit/executor/oci"
	"github.com/moby/buildkit/executor/resources"
	"github.com/moby/buildkit/executor/runcexecutor"
	"github.com/moby/buildkit/exporter"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/util/network/netproviders"
	"github.com/moby/buildkit/version"
	"github.com/moby/buildkit/worker/base"
	containerdworker "github.com/moby/buildkit/worker/containerd"
	"github.com/moby/buildkit/worker/label"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/buildconfig"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// hostGatewayLabel is the worker label from which Buildx resolves --add-host NAME:host-gateway.
const hostGatewayLabel = "org.mobyproject.buildkit.worker.moby.host-gateway-ip"

// runcScript adds the state directory, for which BuildKit's executor has no option.
const runcScript = "#!/bin/sh\nexec \"$MUSTER_RUNC\" --root \"$MUSTER_RUNC_ROOT\" \"$@\"\n"

// nodeWorker is a BuildKit worker whose images become images of the node.
type nodeWorker struct {
	*base.Worker
	builds standalonepb.BuildServiceClient
}

// newWorker returns a worker that keeps content and snapshots in containerd, and runs containers with runc.
func newWorker(ctx context.Context, cfg buildconfig.Config, daemon grpc.ClientConnInterface, gateway netip.Addr) (*nodeWorker, error) {
	labels := map[string]string{label.Executor: "oci", label.Network: "bridge"}
	if gateway.IsValid() {
		labels[hostGatewayLabel] = gateway.String()
	}
	opt, err := containerdworker.NewWorkerOpt(containerdworker.WorkerOptions{ //nolint:contextcheck // takes no context
		Root: cfg.StateDir, Address: cfg.Containerd, Namespace: cfg.Namespace, SnapshotterName: "overlayfs", Labels: labels,
		NetworkOpt: netproviders.Opt{Mode: "host"},
	}, containerd.WithCallOpts([]grpc.CallOption{grpc.WaitForReady(true)})) // containerd may be restarting
	if err != nil {
		return nil, fmt.Errorf("connect to containerd: %w", err)
	}
	// The proxy of --proxy-network would send a step's traffic from the host's network.
	if opt.ProxyProvider != nil {
		_ = opt.ProxyProvider.Close()
		opt.ProxyProvider = nil
	}
	opt.NetworkProviders = newNetworks(daemon)
	if opt.ResourceMonitor, err = resources.NewMonitor(); err != nil {
		return nil, err
	}
	if opt.Executor, err = newExecutor(cfg, opt); err != nil {
		return nil, err
	}
	opt.ImageStore = readOnlyImages{opt.ImageStore}
	opt.RegistryHosts = config.ConfigureHosts(ctx, config.HostOptions{HostDir: config.HostDirFromRoot(cfg.HostsDir)})
	opt.GCPolicy = gcPolicy(cfg.CacheBytes)
	opt.BuildkitVersion = setVersion()
	w, err := base.NewWorker(ctx, opt)
	if err != nil {
		return nil, fmt.Errorf("open the build cache: %w", err)
	}
	return &nodeWorker{Worker: w, builds: standalonepb.NewBuildServiceClient(daemon)}, nil
}

// setVersion sets the version that BuildKit reports to that of its module, and returns it.
func setVersion() client.BuildkitVersion {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == version.Package {
				version.Version = module.Version
			}
		}
	}
	return client.BuildkitVersion{Package: version.Package, Version: version.Version}
}

// newExecutor returns an executor that calls runc directly, as Docker's does. containerd would store each step's
// environment on disk, including the secrets that are mounted as variables.
func newExecutor(cfg buildconfig.Config, opt base.WorkerOpt) (executor.Executor, error) {
	script := filepath.Join(cfg.StateDir, "runc")
	err := errors.Join(os.Setenv("MUSTER_RUNC", cfg.Runc), os.Setenv("MUSTER_RUNC_ROOT", cfg.RuncRoot))
	if old, _ := os.ReadFile(script); string(old) != runcScript { // a prune must work on a full disk
		err = errors.Join(err, os.WriteFile(script, []byte(runcScript), 0o700))
	}
	if err != nil {
		return nil, err
	}
	return runcexecutor.New(runcexecutor.Opt{
		Root: bundlesDir(cfg), CommandCandidates: []string{script}, DefaultCgroupParent: cfg.CgroupParent,
		DNS:             &oci.DNSConfig{Nameservers: []string{nameServer}},
		OOMScoreAdj:     new(0), // do not inherit the daemon's protection
		ResourceMonitor: opt.ResourceMonitor,
	}, opt.NetworkProviders)
}

// Exporter implements worker.Worker. Buildx requests "moby" for an image that stays on the node.
func (w *nodeWorker) Exporter(name string, sessions *session.Manager) (exporter.Exporter, error) {
	if name != exporterMoby && name != client.ExporterImage {
		return w.Worker.Exporter(name, sessions)
	}
	inner, err := w.Worker.Exporter(client.ExporterImage, sessions)
	return imageExporter{inner: inner, builds: w.builds}, err
}
