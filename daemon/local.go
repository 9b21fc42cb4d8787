package daemon

import (
	"context"

	"github.com/containerd/platforms"

	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/manager/resolver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/describe"
	"github.com/muster/muster/worker/images"
)

// local implements LocalService and ImageService for a node and its images.
type local struct {
	controlpb.ImageServiceServer
	node.Local
	version   string
	runtime   *runtime
	dashboard *dashboard.Server // nil if the dashboard is disabled
}

var _ nodepb.LocalServiceServer = (*local)(nil)

// GetStatus returns the status of the daemon and its cluster membership.
func (l *local) GetStatus(ctx context.Context, r *nodepb.GetStatusRequest) (*nodepb.GetStatusResponse, error) {
	resp, err := l.Local.GetStatus(ctx, r)
	resp.ContainerdVersion, resp.ContainerdPid = l.runtime.version(ctx), int32(l.runtime.pid())
	return resp, err
}

// DescribeMachine describes the host, even if it is not in a cluster.
func (l *local) DescribeMachine(ctx context.Context, _ *nodepb.DescribeMachineRequest) (*nodepb.DescribeMachineResponse, error) {
	cfg := l.runtime.cfg
	d, err := describe.Node(describe.Given{
		Hostname: cfg.Name, Version: l.version, ContainerdVersion: l.runtime.version(ctx), Labels: cfg.labels(), Generic: cfg.generic(),
	})
	return &nodepb.DescribeMachineResponse{
		Description: d, OperatingSystem: describe.OperatingSystem(), StateDir: cfg.StateDir, CgroupVersion: describe.CgroupVersion(),
		SystemdCgroups: cgroup.Parent(cfg.CgroupParent).IsSlice(), ApparmorProfile: l.runtime.appArmor, CrunPath: cfg.OCIRuntime,
		MissingFeatures: l.runtime.host.MissingFeatures(),
	}, err
}

// Diagnose diagnoses the node. It sends new test packets through the bridge networks.
func (l *local) Diagnose(ctx context.Context, r *nodepb.DiagnoseRequest) (*nodepb.DiagnoseResponse, error) {
	l.runtime.standalone.ExpireFirewallProbe()
	return l.Local.Diagnose(ctx, r)
}

// CheckLogin verifies credentials against their registry.
func (l *local) CheckLogin(ctx context.Context, r *nodepb.CheckLoginRequest) (*nodepb.CheckLoginResponse, error) {
	registries := resolver.Resolver{HostsDir: l.runtime.cfg.HostsDir}
	return &nodepb.CheckLoginResponse{}, registries.CheckLogin(ctx, r.GetRegistryAuth())
}

// ResolveImage resolves an image, and adds its platforms if they are missing and this node stores the image. Managers
// do not always record the platforms, for example in state format 2.
func (l *local) ResolveImage(ctx context.Context, r *nodepb.ResolveImageRequest) (*nodepb.ResolveImageResponse, error) {
	resp, err := l.Local.ResolveImage(ctx, r)
	if err != nil || len(resp.GetImage().GetPlatforms()) > 0 {
		return resp, err
	}
	pinned, _ := image.Parse(resp.GetImage().GetPinned())
	// Ignore the error, because the image may be stored only on another manager.
	stored, _ := images.Inspect(ctx, l.runtime.images, pinned.Digest.String())
	if len(stored.GetImages()) == 0 {
		return resp, nil
	}
	for _, m := range stored.GetImages()[0].GetManifests() {
		if p, err := platforms.Parse(m.GetPlatform()); err == nil && m.GetAvailable() && m.GetAttests() == "" {
			resp.Image.Platforms = append(resp.Image.Platforms, &clusterpb.Platform{Os: p.OS, Architecture: p.Architecture})
		}
	}
	return resp, nil
}
