// Package containers serves the details, logs and resource usage of the individual containers of a
// node's tasks, and of its standalone containers. It uses only node-local data, so it needs no manager.
package containers

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	ids "github.com/muster/muster/proto/id"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/stats"
	"github.com/muster/muster/worker/task"
)

// runtimeTimeout limits the containerd requests of one call, in case containerd hangs.
const runtimeTimeout = time.Minute

// Logs are the logs of the node's containers, as in worker.Logs.
type Logs interface {
	Read(ctx context.Context, containerID string, opts *logspb.LogOptions, emit func(*logspb.LogMessage) error) error
}

// Server implements ContainerService.
type Server struct {
	containerspb.UnimplementedContainerServiceServer

	// NodeID is empty, and Controllers, Networks and Elsewhere are nil, if the node is not a cluster member.
	NodeID   string
	NodeName string
	// Controllers returns the controllers of the node's tasks, by task ID.
	Controllers func() map[string]*task.Controller
	// Networks returns the cluster's networks.
	Networks func() []*dispatchpb.Network
	// Elsewhere yields the tasks on other nodes to which this node can relay calls. It yields nothing on a
	// worker node.
	Elsewhere iter.Seq[*clusterpb.Task]
	Meter     stats.Meter
	// Images is nil if the node has no image store, and Logs is nil if it stores no logs.
	Images *images.Store
	Logs   Logs
	// Standalone is nil if the node runs only tasks.
	Standalone Standalone
}

// all returns the node's containers, ordered by id.
func (s *Server) all() []container {
	list := append(s.ofTasks(), s.standalones(func(*standalonepb.Container) bool { return true })...)
	slices.SortFunc(list, func(a, b container) int { return cmp.Compare(a.id(), b.id()) })
	return list
}

// find returns a container of either kind. Every ID is validated here before it is used on disk.
func (s *Server) find(id string) (container, error) {
	if s.Controllers == nil || s.Standalone != nil && ids.IsStandalone(id) {
		c, _, err := s.Standalone.Watch(id)
		if err != nil {
			return container{}, err
		}
		return s.fromStandalone(c), nil
	}
	if controller := s.Controllers()[pod.TaskID(id)]; controller != nil {
		now := controller.Snapshot()
		for _, c := range (taskKind{s, controller}).containers(now.Task, now.Status) {
			if c.id() == id {
				return c, nil
			}
		}
	}
	return container{}, errdefs.ErrNotFound.WithMessage("this node has no container " + text.Quote(id))
}

// ListContainers lists the node's containers.
func (s *Server) ListContainers(ctx context.Context, r *containerspb.ListContainersRequest) (*containerspb.ListContainersResponse, error) {
	p, err := page.Of("containers", r)
	if err != nil {
		return nil, err
	}
	all := s.all()
	v, err := s.newViewer(ctx, r.GetSize(), all...)
	if err != nil {
		return nil, err
	}
	list, next := page.Cut(p, slices.Values(all), container.id, v.view)
	return &containerspb.ListContainersResponse{Containers: list, NextPageToken: next}, nil
}

// GetContainer describes one container.
func (s *Server) GetContainer(ctx context.Context, r *containerspb.GetContainerRequest) (*containerspb.GetContainerResponse, error) {
	c, err := s.find(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	v, err := s.newViewer(ctx, r.GetSize(), c)
	if err != nil {
		return nil, err
	}
	out := v.view(c)
	err = c.kind.addDetails(out, v.images[c.image()])
	return &containerspb.GetContainerResponse{Container: out}, err
}
