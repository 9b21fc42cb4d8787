package node

import (
	"context"
	"iter"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/manager/why"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/worker/inside"
)

// finderServer returns the server that resolves the names given to exec, cp, attach and similar commands.
func (m *member) finderServer(nodes why.Nodes) insidepb.FinderServiceServer {
	local := standaloneFinder{m.finder(), m.node.cfg.Standalone, m.identity().NodeID, m.containerServer(), memberNames{m}}
	if m.store == nil {
		return local
	}
	return managerFinder{local, &why.Manager{Store: m.store, Nodes: nodes}}
}

// managerFinder repeats a failed lookup with up-to-date state. The local state may be stale: a follower lags behind the
// leader, and a manager that has just started applies its log only after an election.
type managerFinder struct {
	insidepb.FinderServiceServer
	manager *why.Manager
}

// FindContainer implements FinderService.
func (f managerFinder) FindContainer(ctx context.Context, r *insidepb.FindContainerRequest) (*insidepb.FindContainerResponse, error) {
	found, err := f.FinderServiceServer.FindContainer(ctx, r)
	if !errdefs.IsNotFound(err) && !errdefs.IsFailedPrecondition(err) {
		return found, err
	}
	f.manager.CatchUp(ctx)
	return f.FinderServiceServer.FindContainer(ctx, r)
}

// finder resolves task and image names from this node's local state.
func (m *member) finder() inside.Finder {
	if m.store == nil {
		return inside.Finder{
			Tasks: m.inside.Tasks, Scope: " on this worker, which can access only its own tasks",
			Hostname: func(string) string { return m.node.cfg.Name },
		}
	}
	return inside.Finder{
		Tasks: m.knownTasks,
		Hostname: func(nodeID string) string {
			n, ok := m.store.State().Node(nodeID)
			if !ok && nodeID == m.identity().NodeID {
				return m.node.cfg.Name
			}
			return n.GetDescription().GetHostname()
		},
		Image: func(ctx context.Context, r *insidepb.FindImageRequest) (*insidepb.Image, error) {
			now, name := m.store.State(), r.GetImage()
			if ref, err := image.Parse(name); err != nil || !ref.IsPinned() {
				resolved, err := m.node.cfg.Images.Resolve(ctx, now, name, r.GetRegistryAuth())
				if err != nil {
					return nil, err
				}
				name = resolved.GetPinned()
			}
			from := plan.ImageSource(now.Nodes(), r.GetNodeId(), name)
			return &insidepb.Image{Reference: name, Digest: from.GetDigest(), Addrs: from.GetAddrs(), Loaded: from.GetLoaded()}, nil
		},
	}
}

// knownTasks yields the tasks in a manager's state. A manager that starts without a quorum cannot apply its log. While
// there is no leader, knownTasks therefore also yields the tasks that this node's worker runs.
func (m *member) knownTasks() iter.Seq[*clusterpb.Task] {
	now := m.store.State()
	if leader, _ := m.store.Leader(); leader != "" {
		return now.Tasks()
	}
	return func(yield func(*clusterpb.Task) bool) {
		for t := range m.inside.Tasks() {
			if _, known := now.Task(t.GetId()); !known && !yield(t) {
				return
			}
		}
		now.Tasks()(yield)
	}
}
