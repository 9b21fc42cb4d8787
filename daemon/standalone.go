package daemon

import (
	"context"
	"net/netip"
	"path/filepath"

	"github.com/muster/muster/daemon/internal/imageservice"
	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/volume/freeze"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/standalone"
	"github.com/muster/muster/worker/executor/containerd"
)

// sandboxDir holds the network namespaces of standalone containers. It is separate from netnsDir, where the data
// plane deletes every namespace that has no task.
func sandboxDir(cfg Config) string { return filepath.Join(cfg.RunDir, "sandboxes") }

// initStandalone creates the components for standalone containers. containerd must not be running yet.
func (r *runtime) initStandalone(ctx context.Context) (err error) {
	r.logs = newShipper(r.cfg, true, r.log)
	r.canary = containerd.NewCanary()
	if r.executor, err = r.newExecutor(nil, r.logs); err != nil {
		return err
	}
	if r.managed != nil {
		r.managed.KeepExits(r.executor)
	}
	r.freezer = &freeze.Freezer{
		Runtime: containerd.Freezable(r.executor), Gate: &r.gate, Dir: filepath.Join(r.cfg.RunDir, "freeze"), Log: r.log.With("part", "freezer"),
	}
	r.freezer.ThawAbandoned()
	r.volumes.Freezer = r.freezer
	r.standalone, err = standalone.New(ctx, standalone.Config{
		NodeName:      r.cfg.Name,
		StateDir:      r.cfg.StateDir,
		RunDir:        r.cfg.RunDir,
		CgroupParent:  r.cfg.CgroupParent,
		NetnsDir:      sandboxDir(r.cfg),
		AddressPools:  r.cfg.AddressPools,
		MTU:           r.cfg.MTU,
		Executor:      r.executor,
		Logs:          r.logs,
		Containerd:    r.client,
		Images:        r.images,
		Volumes:       r.volumes,
		Resolver:      r.names,
		BuildCache:    r.builder,
		Events:        &r.events,
		ImageWarnings: r.imageTags.Warnings,
		Demand:        r.children.demand,
		CallManagers: func(ctx context.Context, do func(context.Context, dispatchpb.EndpointServiceClient) error) error {
			return r.callEndpoints(ctx, do) // set once the node exists
		},
		BridgeWarnings: r.bridgeWarnings,
		Log:            r.log,
	})
	return err
}

// standaloneServers returns the servers that give access to standalone containers.
func (r *runtime) standaloneServers() *node.Standalone {
	containers, inside := r.standalone.NewServers()
	return &node.Standalone{Containers: containers, Inside: inside, Verify: imageservice.Verifier{Store: r.images, Builder: r.builder}}
}

// observedPlane is the data plane. It also passes its desired state on to the standalone containers.
type observedPlane struct {
	*ingress.Plane
	standalone *standalone.Host
}

// Listening lets the worker name the loopback listeners of a task.
func (p observedPlane) Listening(ctx context.Context, taskID string, protocol uint8, port uint16) ([]netip.Addr, error) {
	return ingress.Trace{Plane: p.Plane}.Listening(ctx, taskID, protocol, port)
}

// Set implements node.Plane.
func (p observedPlane) Set(w *ingress.Want) {
	p.Plane.Set(w)
	p.standalone.SetCluster(p.Plane, w)
}
