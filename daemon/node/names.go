package node

import (
	"context"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/api/targets"
	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// standaloneFinder decides whether a name refers to a task or to a standalone container.
type standaloneFinder struct {
	insidepb.FinderServiceServer
	servers *Standalone // may be nil
	nodeID  string      // empty without a member
	locator targets.Locator
	cluster targets.Cluster
}

// ResolveTargets implements FinderService.
func (f standaloneFinder) ResolveTargets(ctx context.Context, r *insidepb.ResolveTargetsRequest) (*insidepb.ResolveTargetsResponse, error) {
	return targets.Resolve(ctx, f.locator, f.cluster, r)
}

// FindContainer implements FinderService. It finds a standalone container for a name that refers to no task or service.
func (f standaloneFinder) FindContainer(ctx context.Context, r *insidepb.FindContainerRequest) (*insidepb.FindContainerResponse, error) {
	found, err := f.FinderServiceServer.FindContainer(ctx, r)
	if f.servers == nil || f.nodeID != "" && !errdefs.IsNotFound(err) {
		return found, err
	}
	c, errStandalone := f.servers.Inside.Standalone.Find(r.GetTarget())
	if errdefs.IsNotFound(errStandalone) || errStandalone == nil && !f.meansContainer(ctx, r.GetTarget()) {
		return nil, err
	}
	main := pod.Main(c.GetSpec().GetTask())
	return &insidepb.FindContainerResponse{
		NodeId: f.nodeID, TaskId: c.GetId(), ContainerId: c.GetId(), Name: c.GetName(), Tty: main.GetTty(), Stdin: main.GetStdin(),
	}, errStandalone
}

// meansContainer reports whether no task or service takes precedence over the standalone container with a name. A
// service does so even if it has no task that this node can reach.
func (f standaloneFinder) meansContainer(ctx context.Context, name string) bool {
	if strings.HasPrefix(name, "/") { // only containers have such names, as inspect prints them
		return true
	}
	r, err := f.ResolveTargets(ctx, &insidepb.ResolveTargetsRequest{Names: []string{name}, ReadOnly: true})
	return err == nil && len(r.GetContainers()) > 0
}

// noTasks implements FinderService and targets.Cluster for a node that is locked, halted or in no cluster.
type noTasks struct {
	insidepb.UnimplementedFinderServiceServer
	node *Node
}

// FindContainer implements FinderService.
func (f noTasks) FindContainer(context.Context, *insidepb.FindContainerRequest) (*insidepb.FindContainerResponse, error) {
	return nil, f.node.errNoMember()
}

func (f noTasks) Service(context.Context, string) (*clusterpb.Service, error) {
	return nil, f.node.errNoMember()
}

func (f noTasks) Task(context.Context, string) (*clusterpb.Task, error) {
	return nil, f.node.errNoMember()
}

// memberNames implements targets.Cluster for a member. It needs no quorum.
type memberNames struct{ m *member }

func (n memberNames) Service(ctx context.Context, name string) (*clusterpb.Service, error) {
	if n.m.store != nil {
		return lookUpInState(n.m.store.State(), name, lookup.Service)
	}
	return lookUpOnManager(ctx, n.m, func(manager targets.Remote) (*clusterpb.Service, error) { return manager.Service(ctx, name) })
}

func (n memberNames) Task(ctx context.Context, name string) (*clusterpb.Task, error) {
	if n.m.store != nil {
		return lookUpInState(n.m.store.State(), name, lookup.Task)
	}
	return lookUpOnManager(ctx, n.m, func(manager targets.Remote) (*clusterpb.Task, error) { return manager.Task(ctx, name) })
}

// lookUpInState fails on a manager that has not applied its log, because its empty state proves nothing.
func lookUpInState[T any](now *state.State, name string, find func(*state.State, string) (*T, error)) (*T, error) {
	if now.Cluster() == nil {
		return nil, fmt.Errorf("this manager has no cluster state: it has had no contact with a leader since it started: %w", errdefs.ErrFailedPrecondition)
	}
	return find(now, name)
}

// lookUpOnManager runs a worker's lookup. A worker without read access finds nothing.
func lookUpOnManager[T any](ctx context.Context, m *member, find func(targets.Remote) (*T, error)) (found *T, err error) {
	if m.isOffline() {
		return nil, errOffline
	}
	err = m.uplink.Call(ctx, func(_ context.Context, conn *grpc.ClientConn) (err error) {
		found, err = find(targets.Remote{Conn: conn})
		if errdefs.IsNotFound(err) || errdefs.IsPermissionDenied(err) {
			return nil // an error would close the shared connection
		}
		return err
	})
	if err == nil && found == nil {
		return nil, errdefs.ErrNotFound
	}
	return found, err
}
