package containers

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
)

// Standalone is the source of the containers that belong to the node. The containers are immutable snapshots.
type Standalone interface {
	List() []*standalonepb.Container
	// Watch returns the container with a full ID, and a channel that is closed when it changes or is removed.
	Watch(id string) (c *standalonepb.Container, changed <-chan struct{}, err error)
	// Task presents a container as a task.
	Task(c *standalonepb.Container) *clusterpb.Task
	// EtcDir returns the directory with a container's hostname, hosts and resolv.conf files, or "".
	EtcDir(c *standalonepb.Container) string
}

func (s *Server) fromStandalone(c *standalonepb.Container) container {
	t := s.Standalone.Task(c)
	t.NodeId = s.NodeID
	return container{task: t, observed: t.GetStatus(), kind: standaloneKind{s, c}}
}

// standalones returns the standalone containers that match.
func (s *Server) standalones(match func(*standalonepb.Container) bool) (list []container) {
	if s.Standalone == nil {
		return nil
	}
	for _, c := range s.Standalone.List() {
		if match(c) {
			list = append(list, s.fromStandalone(c))
		}
	}
	return list
}

// exactStandalone returns the standalone container whose full ID is the given string, or else the container with that
// name.
func (s *Server) exactStandalone(name string) []container {
	if found := s.standalones(func(c *standalonepb.Container) bool { return c.GetId() == name }); len(found) > 0 {
		return found
	}
	return s.standalones(func(c *standalonepb.Container) bool { return c.GetName() == name })
}

// withStandalonePrefix adds standalone containers to the task containers that already matched (the parameter "found").
// It adds each standalone container whose ID starts with prefix. If a task container matched by name rather than by ID,
// that match takes precedence and nothing is added.
func (s *Server) withStandalonePrefix(found []container, prefix string) []container {
	if slices.ContainsFunc(found, func(c container) bool { return !strings.HasPrefix(c.distinctID(), prefix) }) {
		return found
	}
	return append(found, s.standalones(func(c *standalonepb.Container) bool { return strings.HasPrefix(c.GetId(), prefix) })...)
}

// standaloneKind implements kind for one standalone container.
type standaloneKind struct {
	server *Server
	record *standalonepb.Container
}

func (k standaloneKind) name(container) string { return k.record.GetName() }

// expand changes nothing, because only tasks have templates.
func (standaloneKind) expand(t *clusterpb.Task, _ string) *clusterpb.Task { return t }

func (k standaloneKind) describe(out *containerspb.Container) { out.Standalone = k.record }

func (k standaloneKind) addDetails(out *containerspb.Container, img images.Stored) (err error) {
	out.EtcDir = k.server.Standalone.EtcDir(k.record)
	out.ImageDefaults, err = json.Marshal(img.Config)
	return err
}

func (k standaloneKind) readLog(ctx context.Context, c container, opts *logspb.LogOptions, emit func(*logspb.LogMessage) error) error {
	if c.ended() && opts.GetFollow() {
		// Do not follow the log of an exited container. If the container's last start failed, the log may never be
		// marked as ended.
		opts.Follow = false
	}
	err := k.server.Logs.Read(ctx, c.id(), opts, emit)
	if err == nil && opts.GetFollow() && opts.GetUntil() == nil {
		// Wait until the exit is recorded. The log ends before the exit is recorded, and scripts inspect the exit code
		// as soon as the log has ended.
		_, err = k.server.waitStandalone(ctx, c, func(now container) bool {
			return now.ended() || !proto.Equal(now.status().GetStartedAt(), c.status().GetStartedAt())
		})
	}
	return err
}

func (k standaloneKind) wait(ctx context.Context, c container, r *containerspb.WaitContainerRequest) (*clusterpb.ContainerStatus, error) {
	return k.server.waitStandalone(ctx, c, func(now container) bool { return now.ended() && !r.GetRemoved() })
}

// waitStandalone returns the last status of a standalone container, once done returns true or the container has been
// removed.
func (s *Server) waitStandalone(ctx context.Context, c container, done func(container) bool) (*clusterpb.ContainerStatus, error) {
	for {
		now, changed, err := s.Standalone.Watch(c.id())
		if errdefs.IsNotFound(err) {
			return c.status(), nil
		}
		if err != nil {
			return nil, err
		}
		if c = s.fromStandalone(now); done(c) {
			return c.status(), nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
