package catalog

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Network is a network of the cluster or a bridge of the node.
type Network struct {
	*controlpb.NetworkView

	// Bridge is set for a bridge of the node. NetworkView is then derived from the bridge.
	Bridge *standalonepb.Bridge
	// Users are the services that are attached to a cluster network. Only Get sets this field.
	Users []*controlpb.NetworkUser
	// Members are the node's standalone containers in the network. For a network of the cluster, only Get sets them.
	Members []*standalonepb.Member
}

// ID returns the network's ID.
func (n Network) ID() string { return n.GetNetwork().GetId() }

// Name returns the network's name.
func (n Network) Name() string { return n.GetNetwork().GetSpec().GetName() }

func (n Network) is(idOrName string) bool { return n.ID() == idOrName || n.Name() == idOrName }

// NetworkFilters returns the filters of a network list.
func NetworkFilters() []filter.Filter[Network] {
	return adapt(filter.Networks(), func(n Network) *controlpb.NetworkView { return n.NetworkView })
}

// Networks manages the networks of a node and its cluster.
type Networks struct {
	cluster    controlpb.NetworkServiceClient
	bridges    standalonepb.BridgeServiceClient
	containers containerspb.ContainerServiceClient
	lifecycle  standalonepb.LifecycleServiceClient
}

// NewNetworks returns the networks of the daemon behind conn.
func NewNetworks(conn grpc.ClientConnInterface) Networks {
	return Networks{
		controlpb.NewNetworkServiceClient(conn), standalonepb.NewBridgeServiceClient(conn),
		containerspb.NewContainerServiceClient(conn), standalonepb.NewLifecycleServiceClient(conn),
	}
}

// List returns the cluster's networks and then the node's bridges.
func (s Networks) List(ctx context.Context) ([]Network, error) {
	views, err := client.ListNetworks(ctx, s.cluster)
	if noState(err) {
		views, err = s.withoutManager(ctx)
	}
	if err != nil {
		return nil, err
	}
	r, err := s.bridges.ListBridges(ctx, &standalonepb.ListBridgesRequest{})
	if err != nil && !inaccessible(err) {
		return nil, err
	}
	var all, bridges []Network
	for _, b := range r.GetBridges() {
		bridges = append(bridges, bridgeNetwork(b))
	}
	for _, v := range views {
		if i := slices.IndexFunc(bridges, func(b Network) bool { return b.ID() == v.GetNetwork().GetId() }); i >= 0 {
			bridges[i].Services, bridges[i].KeptForRollback = v.GetServices(), v.GetKeptForRollback()
			bridges[i].Tasks += v.GetTasks()
		} else {
			all = append(all, Network{NetworkView: v})
		}
	}
	return append(all, bridges...), nil
}

// Get resolves an ID, a name or an ID prefix. If a bridge and a network of the cluster have the same name, Get
// returns the bridge.
func (s Networks) Get(ctx context.Context, ref string) (Network, error) {
	b, errNode := s.bridge(ctx, ref)
	if lookupFailed(errNode) || errNode == nil && b.is(ref) {
		b.Users = s.definition(ctx, b).GetUsers()
		return b, errNode
	}
	n, err := s.GetInCluster(ctx, ref)
	if errdefs.IsNotFound(err) && !absent(errNode) { // ref is a prefix of a bridge's ID
		return b, errNode
	}
	return n, err
}

// GetInCluster is like Get, but ignores the node's bridges.
func (s Networks) GetInCluster(ctx context.Context, ref string) (Network, error) {
	r, err := s.cluster.GetNetwork(ctx, &controlpb.GetNetworkRequest{Network: ref})
	if !noState(err) {
		n := Network{NetworkView: &controlpb.NetworkView{Network: r.GetNetwork()}, Users: r.GetUsers()}
		if len(r.GetContainers()) > 0 {
			return s.withMembers(ctx, n)
		}
		return n, err
	}
	views, err := s.withoutManager(ctx)
	if err != nil {
		return Network{}, err
	}
	for _, v := range views {
		if n := (Network{NetworkView: v}); n.is(ref) {
			return s.withMembers(ctx, n)
		}
	}
	return Network{}, fmt.Errorf("no network %s: %w", text.Quote(ref), errdefs.ErrNotFound)
}

// withMembers adds the node's standalone containers to a network of the cluster.
func (s Networks) withMembers(ctx context.Context, n Network) (Network, error) {
	members, err := s.clusterMembers(ctx)
	n.Members = slices.DeleteFunc(members, func(m *standalonepb.Member) bool { return m.GetEndpoint().GetNetworkId() != n.ID() })
	return n, err
}

// clusterMembers returns the connections of the node's standalone containers to networks of the cluster.
func (s Networks) clusterMembers(ctx context.Context) (members []*standalonepb.Member, err error) {
	all, err := client.ListContainers(ctx, s.containers, false)
	if noManager(err) {
		return nil, nil
	}
	for _, c := range all {
		for _, e := range c.GetStandalone().GetNetwork().GetEndpoints() {
			if e.GetClusterNetwork() != nil {
				members = append(members, &standalonepb.Member{ContainerId: c.GetStandalone().GetId(), ContainerName: c.GetStandalone().GetName(), Endpoint: e})
			}
		}
	}
	return members, err
}

func (s Networks) bridge(ctx context.Context, ref string) (Network, error) {
	r, err := s.bridges.GetBridge(ctx, &standalonepb.GetBridgeRequest{Bridge: ref})
	return bridgeNetwork(r.GetBridge()), err
}

// Tasks returns the main container of each non-terminal task on the node.
func (s Networks) Tasks(ctx context.Context) ([]*containerspb.Container, error) {
	all, err := client.ListContainers(ctx, s.containers, false)
	if noManager(err) {
		return nil, nil
	}
	return slices.DeleteFunc(all, func(c *containerspb.Container) bool {
		t := c.GetTask()
		return c.GetStandalone() != nil || pod.TaskID(t.GetId()) != t.GetId() || lifecycle.Ended(t.GetStatus().GetState())
	}), err
}

// withoutManager lists networks when the node is not a manager. It returns the predefined networks and the networks
// of the node's containers. Portainer's agent needs this list.
func (s Networks) withoutManager(ctx context.Context) (views []*controlpb.NetworkView, err error) {
	for _, n := range network.Predefined() {
		views = append(views, &controlpb.NetworkView{Network: n})
	}
	add := func(n *clusterpb.Network) {
		if !slices.ContainsFunc(views, func(v *controlpb.NetworkView) bool { return v.GetNetwork().GetId() == n.GetId() }) {
			views = append(views, &controlpb.NetworkView{Network: n, Tasks: 1})
		}
	}
	tasks, errTasks := s.Tasks(ctx)
	for _, c := range tasks {
		for _, n := range c.GetNetworks() {
			add(n)
		}
	}
	members, err := s.clusterMembers(ctx)
	for _, m := range members {
		add(m.GetEndpoint().GetClusterNetwork())
	}
	return views, cmp.Or(errTasks, err)
}

// Remove removes the network that Get returns for ref.
func (s Networks) Remove(ctx context.Context, ref string) error {
	n, errGet := s.Get(ctx, ref)
	// Continue if the lookup is denied. Reading and removing a network are separate permissions.
	if errGet != nil && !errdefs.IsNotFound(errGet) && !errdefs.IsPermissionDenied(errGet) {
		return errGet
	}
	if n.Bridge == nil {
		_, err := s.cluster.RemoveNetwork(ctx, &controlpb.RemoveNetworkRequest{Network: ref})
		switch {
		case noManager(err) && errGet != nil:
			return errGet
		case noManager(err) && network.IsPredefined(ref):
			return fmt.Errorf("network %s cannot be removed: every node has it: %w", ref, errdefs.ErrInvalidArgument)
		}
		return err
	}
	return s.removeBridge(ctx, n)
}

// lookupFailed reports whether a lookup on the node leaves open whether an object has exactly that name. An ambiguous
// prefix is an invalid argument.
func lookupFailed(err error) bool {
	return err != nil && !absent(err) && !errdefs.IsInvalidArgument(err)
}

// FindStandalone returns the ID of the standalone container that ref identifies, or "" if there is none.
func (s Networks) FindStandalone(ctx context.Context, ref string) (string, error) {
	r, err := s.containers.LocateContainer(ctx, &containerspb.LocateContainerRequest{Name: ref})
	if lookupFailed(err) || id.IsStandalone(r.GetContainerId()) {
		return r.GetContainerId(), err
	}
	return "", nil
}

// StandaloneID is like FindStandalone, but also returns "" if the lookup fails.
//
// Deprecated: use [Networks.FindStandalone].
func (s Networks) StandaloneID(ctx context.Context, ref string) string {
	found, _ := s.FindStandalone(ctx, ref)
	return found
}

// NoContainer converts a "no cluster" error to NotFound, and returns any other error unchanged. Use it when the
// caller has tried ref twice without success: first as a standalone container with FindStandalone, and then as a
// task.
func NoContainer(err error, ref string) error {
	if call.IsNoCluster(err) {
		return errdefs.ErrNotFound.WithMessage("No such container: " + ref)
	}
	return err
}

// Connect adds an endpoint to a standalone container.
func (s Networks) Connect(ctx context.Context, containerID string, e *standalonepb.EndpointSpec) error {
	if err := s.Prepare(ctx, e); err != nil {
		return err
	}
	_, err := s.lifecycle.ConnectContainer(ctx, &standalonepb.ConnectContainerRequest{ContainerId: containerID, Endpoint: e})
	return err
}

// Disconnect removes a standalone container from a network.
func (s Networks) Disconnect(ctx context.Context, containerID, ref string) error {
	_, err := s.lifecycle.DisconnectContainer(ctx, &standalonepb.DisconnectContainerRequest{ContainerId: containerID, Network: ref})
	return err
}
