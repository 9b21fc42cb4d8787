package containers

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// killTimeout limits the wait for a killed container to exit.
const killTimeout = 30 * time.Second

func start(_ context.Context, c *rest.Call, v view) error {
	if v.running() {
		return c.Status(http.StatusNotModified)
	}
	return rest.Unsupportedf("a container is started only by its service, and only once; \"docker service update --force %s\" starts new ones", v.GetTask().GetServiceName())
}

// kill returns immediately, except that after SIGKILL it waits for the container to exit, as in
// Docker.
func (a api) kill(ctx context.Context, c *rest.Call, v view) error {
	name := cmp.Or(c.Query.Get("signal"), "KILL")
	signal, err := spec.Signal(name)
	if err != nil {
		return rest.Invalidf("invalid signal: %s: use a name such as SIGTERM, or its number", name)
	}
	if !v.running() {
		return v.checkRunning()
	}
	if signal == syscall.SIGKILL {
		err = v.kill(ctx, a)
	} else {
		_, err = a.inside.KillContainer(ctx, &insidepb.KillContainerRequest{ContainerId: v.id(), Signal: name})
	}
	return noContent(c, err)
}

// removeTaskContainer kills a task's container if the removal is forced, so that its service replaces it, as in Swarm. The
// container stays listed as exited until its task leaves the service's history.
func (a api) removeTaskContainer(ctx context.Context, c *rest.Call, v view) error {
	if !c.Bool("force") || !v.running() {
		return rejectWith(removedByService)(ctx, c, v)
	}
	return noContent(c, v.kill(ctx, a))
}

// stop terminates the process. The service's restart policy then applies, as in Swarm.
func (a api) stop(ctx context.Context, c *rest.Call, v view) error {
	grace, err := gracePeriod(c, v)
	if err != nil {
		return err
	}
	if !v.running() {
		return c.Status(http.StatusNotModified)
	}
	// A client disconnect must not leave the container half stopped.
	ctx = context.WithoutCancel(ctx)
	err = a.terminate(ctx, v, cmp.Or(c.Query.Get("signal"), v.spec().GetStopSignal(), "TERM"), grace)
	if errdefs.IsDeadlineExceeded(err) {
		err = a.terminate(ctx, v, "KILL", killTimeout)
	}
	return noContent(c, err)
}

// gracePeriod reads the parameter t, in seconds. A negative value is effectively unlimited.
func gracePeriod(c *rest.Call, v view) (time.Duration, error) {
	if c.Query.Get("t") == "" {
		return spec.StopGracePeriod(v.spec()), nil
	}
	seconds, err := c.Int("t", 0)
	if seconds < 0 || seconds > math.MaxInt32 {
		seconds = math.MaxInt32
	}
	return time.Duration(seconds) * time.Second, err
}

// terminate sends a signal and waits for the container to exit. It returns DeadlineExceeded if the
// container keeps running.
func (a api) terminate(ctx context.Context, v view, signal string, timeout time.Duration) error {
	_, err := a.inside.KillContainer(ctx, &insidepb.KillContainerRequest{ContainerId: v.id(), Signal: signal})
	if err == nil && v.state() == container.StatePaused {
		// Unpause the task, because a frozen process does not handle signals. The error is ignored: the
		// call fails if SIGKILL has already killed the process.
		_, _ = a.inside.PauseTask(ctx, &insidepb.PauseTaskRequest{TaskId: pod.TaskID(v.id()), Paused: false})
	}
	if err == nil || errdefs.IsFailedPrecondition(err) { // the container may already be exiting
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err = a.containers.WaitContainer(ctx, waitRequest(v))
	}
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// waitRequest selects the process that v describes, which a restart in place may replace at any time.
func waitRequest(v view) *containerspb.WaitContainerRequest {
	return &containerspb.WaitContainerRequest{ContainerId: v.id(), Restarts: new(pod.MainStatus(v.GetTask().GetStatus()).GetRestarts())}
}

// restart requests that the managers replace the task. The old task is stopped according to its service's stop
// settings.
func (a api) restart(ctx context.Context, c *rest.Call, v view) error {
	grace, err := gracePeriod(c, v)
	if err = cmp.Or(err, v.checkMain(), v.checkRunning()); err != nil {
		return err
	}
	if own := spec.StopGracePeriod(v.spec()); grace != own || c.Query.Get("signal") != "" {
		return rest.Unsupportedf("a task restarts with the stop signal and the grace period (%s) of its service; omit the signal and the timeout", own)
	}
	return noContent(c, client.RestartTask(ctx, a.conn, v.id(), pod.ShortName(v.GetTask())))
}

func (a api) setPaused(paused bool) handler {
	return func(ctx context.Context, c *rest.Call, v view) error {
		if err := cmp.Or(v.checkMain(), v.checkRunning()); err != nil {
			return err
		}
		switch is := v.state() == container.StatePaused; {
		case paused && is:
			return rest.Errorf(http.StatusConflict, "container %s is already paused", v.dockerID())
		case !paused && !is:
			return rest.Errorf(http.StatusConflict, "container %s is not paused", v.dockerID())
		}
		_, err := a.inside.PauseTask(ctx, &insidepb.PauseTaskRequest{TaskId: v.id(), Paused: paused})
		return noContent(c, err)
	}
}

func noContent(c *rest.Call, err error) error {
	if err != nil {
		return err
	}
	return c.Status(http.StatusNoContent)
}

func waitCondition(c *rest.Call) (standalonepb.AwaitContainerRequest_Condition, error) {
	switch condition := c.Query.Get("condition"); container.WaitCondition(condition) {
	case "", container.WaitConditionNotRunning:
		return standalonepb.AwaitContainerRequest_CONDITION_UNSPECIFIED, nil
	case container.WaitConditionNextExit:
		return standalonepb.AwaitContainerRequest_CONDITION_NEXT_EXIT, nil
	case container.WaitConditionRemoved:
		return standalonepb.AwaitContainerRequest_CONDITION_REMOVED, nil
	default:
		return 0, rest.Invalidf("invalid condition %s: must be not-running, next-exit or removed", text.Quote(condition))
	}
}

// wait serves a container wait. It treats the condition "next-exit" as "not-running", so a container that waits for
// its restart in place reports its last exit.
func (a api) wait(ctx context.Context, c *rest.Call, v view) error {
	condition, err := waitCondition(c)
	if err != nil {
		return err
	}
	request := waitRequest(v)
	request.Removed = condition == standalonepb.AwaitContainerRequest_CONDITION_REMOVED
	out := c.JSONStream() // send the headers now: clients block until they arrive
	r, err := a.containers.WaitContainer(ctx, request)
	return out.Encode(waitResponse(request, r.GetStatus(), err))
}

// waitResponse returns the result of a wait for a task's container. Terraform waits for the removal of a removed service's
// containers, and accepts no error except Docker's for a missing container.
func waitResponse(request *containerspb.WaitContainerRequest, status *clusterpb.ContainerStatus, err error) container.WaitResponse {
	if err == nil && !pod.Ended(status) && !request.GetRemoved() {
		err = errors.New("the task has stopped, and the container has no exit status")
	}
	if err != nil {
		message := rest.ErrorOf(rest.Missing(err, "container", request.GetContainerId())).Message
		return container.WaitResponse{StatusCode: -1, Error: &container.WaitExitError{Message: message}}
	}
	return container.WaitResponse{StatusCode: int64(status.GetExitCode())}
}
