package daemon

import (
	"context"
	"path/filepath"

	"github.com/muster/muster/daemon/internal/imageservice"
	"github.com/muster/muster/daemon/node"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/standalone/bridge"
	"github.com/muster/muster/standalone/containerio"
	"github.com/muster/muster/standalone/engine"
	"github.com/muster/muster/worker/containers"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/inside"
	"github.com/muster/muster/worker/meter"
	"github.com/muster/muster/worker/volumes"
)

// initEngine creates the components for standalone containers. containerd must not be running yet; see
// [containerd.NewStandalone].
func (r *runtime) initEngine(ctx context.Context) (err error) {
	r.children, r.logs = r.newChildren(), newShipper(r.cfg, true, r.log)
	if r.executor, err = r.newExecutor(nil, r.logs); err != nil {
		return err
	}
	processes := containerd.NewStandalone(ctx, r.executor, r.images)
	r.engine, err = engine.New(engine.Config{
		Dir:      filepath.Join(r.cfg.StateDir, "containers"),
		Runtime:  processes,
		Networks: r.bridges,
		Volumes:  volumes.Local{Store: r.volumes},
		Users:    r.volumes.Users,
		Events:   &r.events,
		Demand:   r.children.demand,
		Log:      r.log.With("part", "containers"),

		ImageWarnings: r.imageTags.Warnings,
	})
	r.containers = containerio.Containers{
		Engine: r.engine, Executor: processes, Runtime: containerd.Inside(r.executor), Tasks: r.client.TaskService(),
		RunDir: r.cfg.RunDir, Demand: r.children.demand,
	}
	r.volumes.Users.Evict = func(id string) { engine.Evict(ctx, r.engine, id) }
	r.volumes.Containers = func(volume string) (names []string) {
		for _, c := range r.engine.VolumeUsers(volume) {
			names = append(names, c.GetName())
		}
		return names
	}
	return err
}

// standaloneServers returns the servers that give access to standalone containers.
func (r *runtime) standaloneServers() *node.Standalone {
	return &node.Standalone{
		Containers: &containers.Server{
			NodeName: r.cfg.Name, Standalone: r.containers, Images: r.images, Logs: r.logs,
			Meter: containerio.Meter{Meter: meter.New(r.cfg.CgroupParent), Engine: r.engine},
		},
		Inside: &inside.Server{Runtime: r.containers.Runtime, Standalone: r.containers, Log: r.log.With("part", "inside")},
		Verify: imageservice.Verifier{Store: r.images, Builder: r.builder},
	}
}

// bridgeService keeps the resolver running while a network namespace is leased. Normally a container keeps the resolver
// running, but a leased namespace has no container.
type bridgeService struct {
	*bridge.Service
	children *children
}

// LeaseNamespace implements BridgeService.
func (s bridgeService) LeaseNamespace(r *standalonepb.LeaseNamespaceRequest, stream standalonepb.BridgeService_LeaseNamespaceServer) error {
	release, err := s.children.demand(stream.Context())
	if err != nil {
		return err
	}
	defer release()
	return s.Service.LeaseNamespace(r, stream)
}
