package plan

import (
	"iter"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// View is an immutable cluster state from which plans are built. The objects that it returns are
// never modified.
type View interface {
	Cluster() *clusterpb.Cluster
	Secrets() *clusterpb.ClusterSecrets
	Networks() iter.Seq[*clusterpb.Network]
	Network(id string) (*clusterpb.Network, bool)
	NetworkByName(name string) (*clusterpb.Network, bool)
	Volumes() iter.Seq[*clusterpb.Volume]
	Nodes() iter.Seq[*clusterpb.Node]
	Node(id string) (*clusterpb.Node, bool)
	Services() iter.Seq[*clusterpb.Service]
	Service(id string) (*clusterpb.Service, bool)
	ServiceByName(name string) (*clusterpb.Service, bool)
	ServicesCalledBy(name string) iter.Seq[*clusterpb.Service]
	Tasks() iter.Seq[*clusterpb.Task]
	Task(id string) (*clusterpb.Task, bool)
	TasksOf(serviceID string) iter.Seq[*clusterpb.Task]
	TasksOn(nodeID string) iter.Seq[*clusterpb.Task]
}

// stateOf returns the state behind a view. View is a stable interface, so it has no methods for the kinds of objects
// that were added later. For a View that is not a *state.State, stateOf returns an empty state.
func stateOf(v View) *state.State {
	switch v := v.(type) {
	case *state.State:
		return v
	case currentView:
		return stateOf(v.View)
	}
	return state.NewState()
}
