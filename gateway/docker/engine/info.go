package engine

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/containers"
	"github.com/muster/muster/gateway/docker/images"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/api/offline"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/kernelfeature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/logdriver"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// infoQueryTimeout limits each part of info that needs a leader or containerd. Users run info when the leader or
// containerd is failing, so info must still respond then.
const infoQueryTimeout = 5 * time.Second

func (h handlers) info(ctx context.Context, c *rest.Call) error {
	info, err := Info(ctx, h.conn)
	if err != nil {
		return err
	}
	if c.Version >= 50 {
		return c.JSON(http.StatusOK, info)
	}
	old := legacyInfo{Info: info, ContainerdCommit: legacyCommit{ID: info.ContainerdCommit.ID}}
	if c.Version < 49 {
		old.ContainerdCommit.Expected = info.ContainerdCommit.ID
	}
	return c.JSON(http.StatusOK, old)
}

// legacyInfo adds the fields that Docker reports until API 1.49. A --format template fails on a missing field.
type legacyInfo struct {
	*system.Info
	// These two fields are always false, as in Docker.
	IPTables         bool `json:"BridgeNfIptables"`
	IP6Tables        bool `json:"BridgeNfIp6tables"`
	ContainerdCommit legacyCommit
}

// legacyCommit is a component's version until API 1.48. Clients warn if the two fields differ.
type legacyCommit struct {
	ID       string
	Expected string `json:",omitempty"`
}

// Info returns the response of GET /info.
func Info(ctx context.Context, conn grpc.ClientConnInterface) (*system.Info, error) {
	h := handlers{conn: conn, local: nodepb.NewLocalServiceClient(conn)}
	status, err := h.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return nil, err
	}
	hostInfo, err := h.local.DescribeMachine(ctx, &nodepb.DescribeMachineRequest{})
	if err != nil {
		return nil, err
	}
	info := machineInfo(hostInfo)
	if path := hostInfo.GetCrunPath(); path != "" {
		info.DefaultRuntime = "crun"
		info.Runtimes["crun"] = system.RuntimeWithStatus{Runtime: system.Runtime{Path: path}}
	}
	info.ID, info.Swarm = cmp.Or(status.GetNodeId(), info.Name), docker.SwarmOf(status).Info
	if info.Swarm.ControlAvailable {
		info.Swarm.Cluster = &swarm.ClusterInfo{ID: status.GetClusterId()}
		if err := h.addCluster(offline.FailFast(ctx), &info.Swarm); err != nil {
			info.Swarm.Error = cmp.Or(info.Swarm.Error, "The swarm does not have a reachable leader: "+errtext.Line(err))
		}
	}
	if err := h.addCounts(ctx, &info); err != nil {
		info.Warnings = []string{"WARNING: containers and images are not counted: " + errtext.Line(err)}
	}
	for _, warning := range finding.Warnings(status) {
		info.Warnings = append(info.Warnings, "WARNING: "+warning)
	}
	return &info, nil
}

func machineInfo(hostInfo *nodepb.DescribeMachineResponse) system.Info {
	d := docker.NodeOf(&controlpb.NodeView{Node: &clusterpb.Node{Description: hostInfo.GetDescription()}}).Description
	labels := []string{}
	for key, value := range d.Engine.Labels {
		labels = append(labels, key+"="+value)
	}
	slices.Sort(labels)
	has := func(feature string) bool { return !slices.Contains(hostInfo.GetMissingFeatures(), feature) }
	driver, security := "cgroupfs", []string{"name=cgroupns"}
	if has(kernelfeature.Seccomp) {
		security = slices.Insert(security, 0, "name=seccomp,profile=builtin")
	}
	if hostInfo.GetSystemdCgroups() {
		driver = "systemd"
	}
	if hostInfo.GetApparmorProfile() != "" {
		security = slices.Insert(security, 0, "name=apparmor")
	}
	return system.Info{
		Name: d.Hostname, Labels: labels, ServerVersion: docker.EngineVersion, DockerRootDir: hostInfo.GetStateDir(),
		OperatingSystem: hostInfo.GetOperatingSystem(), OSType: d.Platform.OS, Architecture: d.Platform.Architecture, KernelVersion: d.Kernel,
		NCPU: int(d.Resources.NanoCPUs / 1e9), MemTotal: d.Resources.MemoryBytes, GenericResources: d.Resources.GenericResources,
		SecurityOptions: security,
		CgroupDriver:    driver, CgroupVersion: fmt.Sprint(hostInfo.GetCgroupVersion()),
		MemoryLimit: has(kernelfeature.Memory), SwapLimit: has(kernelfeature.Swap), PidsLimit: has(kernelfeature.PIDs),
		CPUCfsPeriod: has(kernelfeature.CPUQuota), CPUCfsQuota: has(kernelfeature.CPUQuota),
		CPUShares: has(kernelfeature.CPU), CPUSet: has(kernelfeature.CPUSet),
		OomKillDisable:   has(kernelfeature.Memory) && hostInfo.GetCgroupVersion() == 1,
		ContainerdCommit: system.Commit{ID: d.Engine.ContainerdVersion},
		SystemTime:       time.Now().Format(time.RFC3339Nano), NGoroutines: runtime.NumGoroutine(),

		// The remaining fields are the same on every node.
		Driver: "overlayfs", DriverStatus: [][2]string{{"driver-type", "io.containerd.snapshotter.v1"}},
		Plugins:       system.PluginsInfo{Volume: []string{"local"}, Network: []string{"bridge", "host", "null", "overlay"}, Log: logdriver.Names()},
		LoggingDriver: logdriver.Name(nil), LiveRestoreEnabled: true, IPv4Forwarding: true,
		DefaultRuntime: "runc", Runtimes: map[string]system.RuntimeWithStatus{"runc": {Runtime: system.Runtime{Path: "runc"}}},
		IndexServerAddress: credential.HubAddress, RegistryConfig: new(registry.ServiceConfig),
	}
}

// addCluster fills in the fields that require the leader.
func (h handlers) addCluster(ctx context.Context, info *swarm.Info) error {
	ctx, cancel := context.WithTimeout(ctx, infoQueryTimeout)
	defer cancel()
	r, err := controlpb.NewClusterServiceClient(h.conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return err
	}
	nodes, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(h.conn))
	if err != nil {
		return err
	}
	var managers []swarm.Peer
	for _, v := range nodes {
		if n := v.GetNode(); n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER {
			managers = append(managers, swarm.Peer{NodeID: n.GetId(), Addr: n.GetRaftAddr()})
		}
	}
	slices.SortFunc(managers, func(a, b swarm.Peer) int { return strings.Compare(a.Addr, b.Addr) })
	info.Cluster, info.Nodes, info.Managers, info.RemoteManagers = new(docker.ClusterInfoOf(r.GetCluster())), len(nodes), len(managers), managers
	return nil
}

// addCounts fills in how many containers and images the node has.
func (h handlers) addCounts(ctx context.Context, info *system.Info) error {
	ctx, cancel := context.WithTimeout(ctx, infoQueryTimeout)
	defer cancel()
	list, err := images.List(ctx, h.conn)
	if err != nil && !errdefs.IsPermissionDenied(err) { // a scoped user sees no images
		return err
	}
	all, err := containers.List(ctx, h.conn, false)
	if err != nil {
		return err
	}
	info.Images, info.Containers = len(list), len(all)
	for _, c := range all {
		switch c.State {
		case container.StateRunning:
			info.ContainersRunning++
		case container.StatePaused:
			info.ContainersPaused++
		default:
			info.ContainersStopped++
		}
	}
	return nil
}
