// Package view renders pages of the dashboard without HTTP and sessions.
//
// A page consists of a [Subject], which is its heading, and a [Content] below it.
package view

import (
	"context"

	"github.com/muster/muster/gateway/dashboard/internal/network"
	"github.com/muster/muster/gateway/dashboard/internal/node"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/overview"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

type (
	// Request is a request for a page.
	Request = ui.Request
	// Subject is the topic of a page: a section, or an object in a section.
	Subject = ui.Subject
	// Finder looks up the subject that a request names.
	Finder = ui.Finder
	// Content is the part of a page below its subject.
	Content = ui.Content
	// Page is the data that the templates render.
	Page = ui.Page
	// Notice is a page without cluster data.
	Notice = ui.Notice
)

// The contents of pages.
var (
	Overview   = overview.Page
	Missing    = ui.Missing
	Services   = service.List
	Slots      = service.Slots
	Spec       = service.Spec
	Plan       = service.Plan
	Tasks      = service.Tasks
	Containers = service.Containers
	Shell      = service.Shell
	Nodes      = node.List
	Topology   = network.Topology
	Members    = network.Members
	Logs       = observe.Logs
	Stats      = observe.Stats
	Events     = observe.Events
	Why        = observe.Why
)

// Load queries the cluster for a page's data. A page with an error still renders.
func Load(ctx context.Context, r *Request, find Finder, content Content) *Page {
	return ui.Load(ctx, r, find, content)
}

// Section is the subject of a page about the whole cluster.
func Section(title string) Finder { return ui.Section(title) }

// Service finds a service.
func Service(ctx context.Context, r *Request) (*Subject, error) { return service.Find(ctx, r) }

// Task finds a task.
func Task(ctx context.Context, r *Request) (*Subject, error) { return service.FindTask(ctx, r) }

// Node finds a node.
func Node(ctx context.Context, r *Request) (*Subject, error) { return node.Find(ctx, r) }

// Network finds a network.
func Network(ctx context.Context, r *Request) (*Subject, error) { return network.Find(ctx, r) }

// Message formats an error as one line for the user.
func Message(err error) string { return ui.Message(err) }

// UpdateRequest builds an update request for the given version of a service. options is a command line of
// "service update" flags.
func UpdateRequest(svc *clusterpb.Service, options string) (*controlpb.UpdateServiceRequest, error) {
	return service.UpdateRequest(svc, options)
}
