package main

import (
	"context"
	"fmt"
	"net/netip"
	"runtime/debug"

	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/executor/resources"
	"github.com/moby/buildkit/exporter"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/util/network/netproviders"
	"github.com/moby/buildkit/version"
	"github.com/moby/buildkit/worker/base"
	containerdworker "github.com/moby/buildkit/worker/containerd"
	"github.com/moby/buildkit/worker/label"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/image/buildconfig"
	"github.com/muster/muster/internal/image/registryhosts"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// hostGatewayLabel is the worker label from which Buildx resolves --add-host NAME:host-gateway.
const hostGatewayLabel = "org.mobyproject.buildkit.worker.moby.host-gateway-ip"

// nodeWorker is a BuildKit worker whose images become images of the node.
type nodeWorker struct {
	*base.Worker
	node node
}

// newWorker returns a worker that keeps content and snapshots in containerd, and runs containers with runc.
func newWorker(ctx context.Context, cfg buildconfig.Config, daemon grpc.ClientConnInterface, gateway netip.Addr) (*nodeWorker, error) {
	leases, err := newLeaseManager(cfg)
	if err != nil {
		return nil, err
	}
	if err := resetDamagedCache(ctx, cfg, leases); err != nil {
		return nil, fmt.Errorf("reset the build cache: %w", err)
	}
	labels := map[string]string{label.Executor: "oci", label.Network: "bridge"}
	if gateway.IsValid() {
		labels[hostGatewayLabel] = gateway.String()
	}
	opt, err := containerdworker.NewWorkerOpt(containerdworker.WorkerOptions{
		Root: cfg.StateDir, Address: cfg.Containerd, Namespace: cfg.Namespace, SnapshotterName: "overlayfs", Labels: labels,
		NetworkOpt: netproviders.Opt{Mode: "host"},
	}, waitForContainerd(), syncCommits())
	if err != nil {
		return nil, fmt.Errorf("connect to containerd: %w", err)
	}
	// Disable the proxy of --proxy-network, because it would send a step's traffic from the host's network.
	if opt.ProxyProvider != nil {
		_ = opt.ProxyProvider.Close()
		opt.ProxyProvider = nil
	}
	opt.Snapshotter = syncingSnapshotter{opt.Snapshotter}
	opt.NetworkProviders = newNetworks(daemon)
	if opt.ResourceMonitor, err = resources.NewMonitor(); err != nil {
		return nil, err
	}
	if opt.Executor, err = newExecutor(cfg, opt, standalonepb.NewBridgeServiceClient(daemon)); err != nil {
		return nil, err
	}
	n := newNode(cfg, daemon)
	opt.ImageStore = imageView{Store: opt.ImageStore, node: n, restricted: cfg.Restricted}
	opt.LeaseManager = leases
	opt.RegistryHosts = new(registryhosts.Client).FixedHosts(ctx, cfg.HostsDir, cfg.RegistryStall)
	disk, err := diskspace.Measure(cfg.StateDir)
	if err != nil {
		return nil, err
	}
	opt.GCPolicy = gcPolicy(cfg, disk)
	opt.BuildkitVersion = setVersion()
	w, err := base.NewWorker(ctx, opt)
	if err != nil {
		return nil, fmt.Errorf("open the build cache: %w", err)
	}
	if cfg.Restricted {
		w.SourceManager.Register(uploadsOnly{w.GitSource})
		w.SourceManager.Register(uploadsOnly{w.HTTPSource})
	}
	return &nodeWorker{Worker: w, node: n}, nil
}

// setVersion sets the version that BuildKit reports to the version of the BuildKit module, and returns it.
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

// Exporter implements worker.Worker. Buildx requests "moby" for an image that stays on the node.
func (w *nodeWorker) Exporter(name string, sessions *session.Manager) (exporter.Exporter, error) {
	if name != exporterMoby && name != client.ExporterImage {
		return w.Worker.Exporter(name, sessions)
	}
	inner, err := w.Worker.Exporter(client.ExporterImage, sessions)
	return imageExporter{inner: inner, node: w.node}, err
}
