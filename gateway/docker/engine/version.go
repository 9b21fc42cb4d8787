package engine

import (
	"context"
	"net/http"
	"runtime"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// ping reports the node's role and, like every response, the API version.
func (h handlers) ping(ctx context.Context, c *rest.Call) error {
	status, err := h.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return err
	}
	state := docker.SwarmOf(status).LocalNodeState
	c.Header().Set("Swarm", string(state))
	if state == swarm.LocalNodeStateActive {
		c.Header().Set("Swarm", string(state)+"/"+string(docker.Role(status.GetRole())))
	}
	c.Header().Set("Builder-Version", "2") // BuildKit
	c.Header().Set("Cache-Control", "no-cache, no-store, must-revalidate")
	c.Header().Set("Pragma", "no-cache")
	return c.Text("OK")
}

func (h handlers) version(ctx context.Context, c *rest.Call) error {
	hostInfo, err := h.local.DescribeMachine(ctx, &nodepb.DescribeMachineRequest{})
	if err != nil {
		return err
	}
	d := hostInfo.GetDescription()
	v := system.VersionResponse{
		Platform: system.PlatformInfo{Name: "muster"}, Version: docker.EngineVersion,
		APIVersion: rest.MaxVersion.String(), MinAPIVersion: rest.MinVersion.String(), GoVersion: runtime.Version(),
		Os: d.GetPlatform().GetOs(), Arch: d.GetPlatform().GetArchitecture(), KernelVersion: d.GetKernel(),
	}
	v.Components = []system.ComponentVersion{
		{Name: "Engine", Version: v.Version, Details: map[string]string{
			"ApiVersion": v.APIVersion, "MinAPIVersion": v.MinAPIVersion, "GoVersion": v.GoVersion,
			"Os": v.Os, "Arch": v.Arch, "KernelVersion": v.KernelVersion, "Experimental": "false",
		}},
		{Name: "muster", Version: d.GetVersion()},
		{Name: "containerd", Version: d.GetContainerdVersion()},
	}
	return c.JSON(http.StatusOK, v)
}
