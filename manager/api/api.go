// Package api implements the cluster's user API, with one package per resource type. A handler
// validates the request and computes one typed change to the replicated state. The handlers share four packages:
// package once makes writes idempotent, package lookup finds objects, dispatcher/mtls authorizes callers by the rules
// in the proto files, and manager/forward forwards calls to the leader.
//
// The API runs on the leader.
package api

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/manager/api/autoscale"
	"github.com/muster/muster/manager/api/cluster"
	"github.com/muster/muster/manager/api/file"
	"github.com/muster/muster/manager/api/network"
	"github.com/muster/muster/manager/api/node"
	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/api/stack"
	"github.com/muster/muster/manager/api/task"
	"github.com/muster/muster/manager/api/user"
	"github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/ca"
	"github.com/muster/muster/manager/internal/volume/standby"
	accesspb "github.com/muster/muster/proto/access/v1"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/raftstore/state"
)

// Config holds the dependencies of the resource servers.
type Config struct {
	Store   service.Store
	Members node.Members
	Images  service.Images
	// ImageUpdater prepares the image updates that users request.
	ImageUpdater service.ImageUpdater
	// ExternalCA is the client for external certificate authorities.
	ExternalCA ca.Client
	// Gossip returns each node's membership gossip status, by node ID.
	Gossip func() map[string]string
	// Preview returns the action that the orchestrators would take on each slot if svc were replaced
	// by next.
	Preview func(st *state.State, svc, next *clusterpb.Service) []*controlpb.PlannedSlot
	// Explain evaluates whether each node could run one more task of svc. The most relevant nodes
	// come first.
	Explain func(st *state.State, svc *clusterpb.Service, now time.Time) []*controlpb.NodeVerdict
	// Moves returns up to limit task moves that rebalance svc.
	Moves func(st *state.State, svc *clusterpb.Service, limit int, now time.Time) []*controlpb.PlannedMove
	// Tally returns how many tasks of a service should currently run, and how many have completed in
	// the current run of a job.
	Tally func(st *state.State, svc *clusterpb.Service) (desired, completed uint32)
	// LowWaterMark returns the highest state index that every live node has applied to its kernel,
	// and a channel that is closed when that index rises.
	LowWaterMark func() (mark uint64, risen <-chan struct{})
	// Objections returns the reasons why a node cannot run one more task of svc, ignoring the
	// location of its volumes.
	Objections func(st *state.State, svc *clusterpb.Service, n *clusterpb.Node, now time.Time) []string
	// OutOfDate returns a predicate that reports whether a rollout of svc would replace a task.
	OutOfDate func(st *state.State, svc *clusterpb.Service) func(*clusterpb.Task) bool
	// Findings warns of the findings that will break a service.
	Findings service.FindingCheck
	// Autoscaling returns the autoscaler's latest evaluation of a service, or nil.
	Autoscaling func(*clusterpb.Service) *autoscalepb.Status
	// Grantors reports the leases of volumes.
	Grantors standby.Grantors
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
	// BeforeRemoveStack and BeforeRemoveService are called with the state in which a stack, or one of its services, is
	// about to be removed; may be nil.
	BeforeRemoveStack, BeforeRemoveService func(ctx context.Context, st *state.State, stackName string) error
}

// API has a server for each resource type.
type API struct {
	cluster *cluster.Server
	file    *file.Server
	network *network.Server
	node    *node.Server
	service *service.Server
	stack   *stack.Server
	task    *task.Server
	user    *user.Server
	volume  *volume.Server

	autoscale *autoscale.Server
}

// New returns the servers.
func New(c Config) *API {
	a := &API{
		cluster: &cluster.Server{Store: c.Store, ExternalCA: c.ExternalCA, Members: c.Members, Node: c.Node},
		file:    &file.Server{Store: c.Store},
		network: &network.Server{Store: c.Store, Node: c.Node},
		node:    &node.Server{Store: c.Store, Members: c.Members, Gossip: c.Gossip},
		service: &service.Server{
			Store: c.Store, Images: c.Images, Preview: c.Preview, Explain: c.Explain, Moves: c.Moves, Tally: c.Tally, LowWaterMark: c.LowWaterMark,
			Listeners: service.ListenerCheck{Node: c.Node}, Findings: c.Findings, ImageUpdater: c.ImageUpdater, BeforeRemove: c.BeforeRemoveService,
		},
		task:   &task.Server{Store: c.Store, OutOfDate: c.OutOfDate},
		user:   &user.Server{Store: c.Store},
		volume: &volume.Server{Store: c.Store, Objections: c.Objections, Node: c.Node, Grantors: c.Grantors},

		autoscale: &autoscale.Server{Store: c.Store, Status: c.Autoscaling},
	}
	a.stack = &stack.Server{
		Store: c.Store, Images: c.Images, Preview: c.Preview, View: a.service.View, Listeners: a.service.Listeners, Findings: c.Findings,
		BeforeRemove: c.BeforeRemoveStack,
	}
	return a
}

// Register registers all resource servers.
func (a *API) Register(r grpc.ServiceRegistrar) {
	accesspb.RegisterUserServiceServer(r, a.user)
	autoscalepb.RegisterAutoscaleServiceServer(r, a.autoscale)
	controlpb.RegisterClusterServiceServer(r, a.cluster)
	controlpb.RegisterFileServiceServer(r, a.file)
	controlpb.RegisterNetworkServiceServer(r, a.network)
	controlpb.RegisterNodeServiceServer(r, a.node)
	controlpb.RegisterServiceServiceServer(r, a.service)
	controlpb.RegisterStackServiceServer(r, a.stack)
	controlpb.RegisterTaskServiceServer(r, a.task)
	controlpb.RegisterFailoverServiceServer(r, volume.Failovers{Volumes: a.volume})
	controlpb.RegisterVolumeServiceServer(r, a.volume)
}

// Forget removes a node from raft and from the state, and revokes its certificate.
func (a *API) Forget(ctx context.Context, requestID string, n *clusterpb.Node) error {
	return a.node.Forget(ctx, requestID, n)
}
