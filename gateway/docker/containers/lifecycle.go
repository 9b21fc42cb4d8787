package containers

import (
	"context"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/gateway/docker/internal/runspec"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/errtext"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Reasons why an operation does not apply to the container of a task.
const (
	definedByService = "a container is defined by its service; update the service"
	removedByService = "a container is removed when its task leaves the service's history; kill it, or scale or remove the service"
)

// lifecycleAPI serves two kinds of operations: those that exist only for standalone containers, and those that treat
// standalone containers and tasks differently.
type lifecycleAPI struct {
	shared api
	node   standalonepb.LifecycleServiceClient
}

// standaloneHandler handles a call for a standalone container. containerID is the container's full ID.
type standaloneHandler func(ctx context.Context, c *rest.Call, containerID string) error

// conflictOf converts a "name in use" error to a 409 that keeps the node's message. Otherwise the message would be
// replaced with Docker's message for swarm objects.
func conflictOf(err error) error {
	if errdefs.IsAlreadyExists(err) {
		return rest.Errorf(http.StatusConflict, "%s", errtext.Line(err))
	}
	return err
}

func rejectWith(reason string) handler {
	return func(_ context.Context, _ *rest.Call, v view) error {
		return rest.Unsupportedf("container %s belongs to a task: %s", v.name()[1:], reason)
	}
}

// changed responds 204, or 304 if the container was already in the requested state.
func changed(c *rest.Call, unchanged bool, err error) error {
	if err == nil && unchanged {
		return c.Status(http.StatusNotModified)
	}
	return noContent(c, err)
}

func (l lifecycleAPI) start(ctx context.Context, c *rest.Call, containerID string) error {
	if c.Query.Get("checkpoint") != "" {
		return rest.Unsupportedf("muster does not support checkpoints")
	}
	r, err := l.node.StartContainer(context.WithoutCancel(ctx), &standalonepb.StartContainerRequest{ContainerId: containerID})
	c.Warn(r.GetWarnings())
	return changed(c, r.GetUnchanged(), err)
}

// stop keeps running if the client disconnects. The start, restart and remove handlers keep running too. A client
// timeout must not leave a container half stopped.
func (l lifecycleAPI) stop(ctx context.Context, c *rest.Call, containerID string) error {
	options, err := stopOptions(c)
	if err != nil {
		return err
	}
	r, err := l.node.StopContainer(context.WithoutCancel(ctx), &standalonepb.StopContainerRequest{ContainerId: containerID, Options: options})
	return changed(c, r.GetUnchanged(), err)
}

func (l lifecycleAPI) restart(ctx context.Context, c *rest.Call, containerID string) error {
	options, err := stopOptions(c)
	if err == nil {
		_, err = l.node.RestartContainer(context.WithoutCancel(ctx), &standalonepb.RestartContainerRequest{ContainerId: containerID, Options: options})
	}
	return noContent(c, err)
}

func stopOptions(c *rest.Call) (*standalonepb.StopOptions, error) {
	options := &standalonepb.StopOptions{Signal: c.Query.Get("signal")}
	seconds, err := c.Int("t", 0)
	if c.Query.Get("t") != "" {
		options.Timeout = runspec.Timeout(seconds)
	}
	return options, err
}

func (l lifecycleAPI) remove(ctx context.Context, c *rest.Call, containerID string) error {
	request := &standalonepb.RemoveContainerRequest{ContainerId: containerID, Force: c.Bool("force"), Volumes: c.Bool("v")}
	return noContent(c, l.removeWithExecs(context.WithoutCancel(ctx), request))
}

// removeWithExecs removes a container and its execs. It keeps the execs that the removal kills, because their clients
// have yet to query the exit status.
func (l lifecycleAPI) removeWithExecs(ctx context.Context, r *standalonepb.RemoveContainerRequest) error {
	idle := l.shared.execs.idleIn(r.GetContainerId())
	_, err := l.node.RemoveContainer(ctx, r)
	if err == nil {
		l.shared.execs.delete(idle)
	}
	return err
}

func (l lifecycleAPI) rename(ctx context.Context, c *rest.Call, containerID string) error {
	_, err := l.node.RenameContainer(ctx, &standalonepb.RenameContainerRequest{ContainerId: containerID, Name: strings.TrimPrefix(c.Query.Get("name"), "/")})
	return noContent(c, err)
}

func (l lifecycleAPI) update(ctx context.Context, c *rest.Call, containerID string) error {
	var request runspec.UpdateRequest
	if err := c.Decode(&request); err != nil {
		return err
	}
	if c.Version < 40 {
		request.PidsLimit = nil // those versions cannot update it, and their clients always send 0
	}
	for {
		warnings, err := l.tryUpdate(ctx, containerID, request)
		if err == nil {
			return c.JSON(http.StatusOK, container.UpdateResponse{Warnings: c.Warnings(warnings...)})
		}
		if !errdefs.IsConflict(err) { // a conflict means that a concurrent update won, so retry
			return err
		}
	}
}

// tryUpdate applies a request to the container's current settings.
func (l lifecycleAPI) tryUpdate(ctx context.Context, containerID string, request runspec.UpdateRequest) (warnings []string, err error) {
	v, err := find(ctx, l.shared.containers, containerID, false)
	if err != nil {
		return nil, err
	}
	spec, warnings, err := runspec.Update(settingsOf(v), request)
	if err != nil {
		return nil, err
	}
	r, err := l.node.UpdateContainer(ctx, &standalonepb.UpdateContainerRequest{
		ContainerId: containerID, Spec: spec, BaseDockerConfig: v.GetStandalone().GetSpec().GetDockerConfig(),
	})
	return append(warnings, r.GetWarnings()...), err
}

// wait sends the headers once the node has registered the wait, because clients start the container as soon as they get
// the headers.
func (l lifecycleAPI) wait(ctx context.Context, c *rest.Call, containerID string) error {
	condition, err := waitCondition(c)
	if err != nil {
		return err
	}
	stream, err := l.node.AwaitContainer(ctx, &standalonepb.AwaitContainerRequest{ContainerId: containerID, Condition: condition})
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		return err
	}
	out := c.JSONStream()
	r, err := stream.Recv()
	response := container.WaitResponse{StatusCode: int64(r.GetExitCode())}
	if err != nil {
		response = container.WaitResponse{StatusCode: -1, Error: &container.WaitExitError{Message: rest.ErrorOf(err).Message}}
	} else if r.GetErr() != "" {
		response.Error = &container.WaitExitError{Message: r.GetErr()}
	}
	return out.Encode(response)
}
