package ui

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Subject is the topic of a page: a section, or an object in a section.
type Subject struct {
	Section, Title string
	// Path is the path of the object's first tab; empty for a section.
	Path    string
	Tabs    []string
	Status  Status
	Health  Health
	Facts   []Fact
	Actions []Action
	// EventFilters select the events that concern the subject.
	EventFilters []string

	// Object is matched against the scopes of the user to select tabs and actions.
	Object access.Object

	Kind  whypb.Kind
	Nodes map[string]*controlpb.NodeView // by node ID
	// Tasks holds the tasks of a service, a stack or a node, or the task itself.
	Tasks []*clusterpb.Task
	// ServiceIDs and TaskIDs select the subject's logs and stats.
	ServiceIDs, TaskIDs []string
	// VolumeNames are the volumes of a service.
	VolumeNames []string
	// ContainerID selects the logs of one container instead. ContainerNodeID is its node; empty selects the local node.
	ContainerID, ContainerNodeID string

	Service *clusterpb.Service
	Report  converge.Report // convergence report of the service
	Desired uint32          // number of tasks that the service should run
	Network *controlpb.GetNetworkResponse
	Stack   *controlpb.GetStackResponse
	Route   *controlpb.RouteView

	Volume    catalog.Volume
	File      *controlpb.GetFileResponse // a secret or config
	Container *containerspb.Container    // a standalone container
}

// Finder looks up the subject that a request names. On error it still returns a Subject, in which only the fields that
// need no cluster query are set.
type Finder func(context.Context, *Request) (*Subject, error)

// Section is the subject of a page about the whole cluster.
func Section(title string) Finder {
	return func(ctx context.Context, r *Request) (*Subject, error) {
		s := &Subject{Section: title, Title: title}
		return s, s.LoadNodes(ctx, r)
	}
}

// SectionWithoutNodes is like [Section], but leaves Nodes empty. It reads the cluster object, so that the page still
// fails after [LeaderTimeout] if the cluster has no leader.
func SectionWithoutNodes(title string) Finder {
	return func(ctx context.Context, r *Request) (*Subject, error) {
		_, err := GetCluster(ctx, r.Conn, LeaderTimeout)
		return &Subject{Section: title, Title: title}, err
	}
}

// GetCluster returns the cluster object.
func GetCluster(ctx context.Context, conn grpc.ClientConnInterface, timeout time.Duration) (*clusterpb.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
	return found.GetCluster(), err
}

// Topic is like [Section], but does not list the nodes, so it needs neither a leader nor a role. The filters select the
// events that concern the page.
func Topic(section, title string, eventFilters ...string) Finder {
	return func(context.Context, *Request) (*Subject, error) {
		return &Subject{Section: section, Title: title, EventFilters: eventFilters}, nil
	}
}

// LoadNodes fills Nodes.
func (s *Subject) LoadNodes(ctx context.Context, r *Request) error {
	all, err := client.ListNodes(ctx, r.Nodes())
	s.Nodes = make(map[string]*controlpb.NodeView, len(all))
	for _, v := range all {
		s.Nodes[v.GetNode().GetId()] = v
	}
	return err
}

// NodeLink links to a node by ID, because host names need not be unique.
func (s *Subject) NodeLink(nodeID string) Link {
	v := s.Nodes[nodeID]
	if v == nil {
		return Link{Text: id.Short(nodeID)}
	}
	return Link{Text: cmp.Or(v.GetNode().GetDescription().GetHostname(), id.Short(nodeID)), Path: "/nodes/" + nodeID}
}

// Fact is a property in the heading. It is hidden if it has no value.
type Fact struct {
	Name  string
	Value Link
}

// Plain returns a fact without a link.
func Plain(name, value string) Fact { return Fact{name, Link{Text: value}} }

// Action is a button that posts a form, with at most one field.
type Action struct {
	Label, Path  string
	Field, Value string
	// Editable renders the field as a number input.
	Editable bool
	// Confirm is shown in a dialog before posting. Its first line is the question, and further lines are details.
	Confirm string
	// Destructive marks an action that removes or overwrites something.
	Destructive bool
}

// Actions returns the subject's actions that the user may take, with the destructive ones last.
func (p *Page) Actions() []Action {
	var safe, destructive []Action
	for _, a := range p.Subject.Actions {
		switch {
		case !p.Can("POST", a.Path, p.Subject.Object):
		case a.Destructive:
			destructive = append(destructive, a)
		default:
			safe = append(safe, a)
		}
	}
	return append(safe, destructive...)
}

// Tabs returns the subject's tabs that the user may open.
func (p *Page) Tabs() (all []Link) {
	for i, name := range p.Subject.Tabs {
		path := p.Subject.Path
		if i > 0 {
			path += "/" + strings.ToLower(name)
		}
		if p.Can("GET", path, p.Subject.Object) {
			all = append(all, Link{name, path, path == p.URL.EscapedPath()})
		}
	}
	return all
}
