package view

import (
	"cmp"
	"context"
	"strings"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/converge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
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
	Status  status
	Facts   []fact
	Actions []action
	// EventFilters select the events that concern the subject.
	EventFilters []string

	kind  whypb.Kind
	nodes map[string]*controlpb.NodeView // by node ID
	// tasks holds the tasks of a service or a node, or the task itself.
	tasks []*clusterpb.Task
	// serviceIDs and taskIDs select the subject's logs and stats.
	serviceIDs, taskIDs []string
	service             *clusterpb.Service
	report              converge.Report // convergence report of the service
	network             *controlpb.GetNetworkResponse
}

// Finder looks up the subject that a request names. On error it still returns a Subject, in which only the fields that
// need no cluster query are set.
type Finder func(context.Context, *Request) (*Subject, error)

// Section is the subject of a page about the whole cluster.
func Section(title string) Finder {
	return func(ctx context.Context, r *Request) (*Subject, error) {
		s := &Subject{Section: title, Title: title}
		return s, s.loadNodes(ctx, r)
	}
}

func (s *Subject) loadNodes(ctx context.Context, r *Request) error {
	all, err := client.ListNodes(ctx, r.Nodes())
	s.nodes = make(map[string]*controlpb.NodeView, len(all))
	for _, v := range all {
		s.nodes[v.GetNode().GetId()] = v
	}
	return err
}

// link is text that is rendered as a hyperlink if it has a path.
type link struct {
	Text, Path string
	Current    bool
}

func serviceLink(name string) link { return link{Text: name, Path: "/services/" + name} }

// nodeLink links to a node by ID, because host names need not be unique.
func (s *Subject) nodeLink(nodeID string) link {
	v := s.nodes[nodeID]
	if v == nil {
		return link{Text: id.Short(nodeID)}
	}
	return link{Text: cmp.Or(v.GetNode().GetDescription().GetHostname(), id.Short(nodeID)), Path: "/nodes/" + nodeID}
}

// fact is a property in the heading. It is hidden if it has no value.
type fact struct {
	Name  string
	Value link
}

func plain(name, value string) fact { return fact{name, link{Text: value}} }

// action is a button that posts a form, with at most one field.
type action struct {
	Label, Path  string
	Field, Value string
	// Editable renders the field as a number input.
	Editable bool
	// Confirm is the confirmation prompt shown before posting.
	Confirm string
}

// Sections returns the main navigation.
func (p *Page) Sections() []link {
	all := []link{{"Overview", "/", p.Subject.Section == "Overview"}}
	for _, name := range []string{"Services", "Nodes", "Networks", "Events"} {
		all = append(all, link{name, "/" + strings.ToLower(name), p.Subject.Section == name})
	}
	return all
}

// Tabs returns the subject's tabs that the user may open.
func (p *Page) Tabs() (all []link) {
	for i, name := range p.Subject.Tabs {
		path := p.Subject.Path
		if i > 0 {
			path += "/" + strings.ToLower(name)
		}
		if p.Allows("GET", path) {
			all = append(all, link{name, path, path == p.URL.EscapedPath()})
		}
	}
	return all
}
