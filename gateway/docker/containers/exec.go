package containers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
)

const (
	// exitUnknown is the exit status of a command that could not start or whose session was lost.
	// Clients treat a missing status as 0.
	exitUnknown = 126
	// startTimeout limits how long a resize waits for the command to start, as in Docker.
	startTimeout = 10 * time.Second
)

func (a api) createExec(ctx context.Context, c *rest.Call, v view) error {
	var r container.ExecCreateRequest
	if err := cmp.Or(c.Decode(&r), v.checkRunning()); err != nil {
		return err
	}
	if v.state() == container.StatePaused {
		return errExecPaused(c.Name)
	}
	e, err := newExec(r, v)
	if err != nil {
		return err
	}
	if err := a.checkUser(ctx, v, r.User); err != nil {
		return err
	}
	e.owner, e.containerStart = call.ActingCredential(ctx), v.status().GetStartedAt().AsTime()
	if err := a.execs.add(e); err != nil {
		return err
	}
	return c.JSON(http.StatusCreated, container.ExecCreateResponse{ID: e.id})
}

func errExecPaused(name string) error {
	return rest.Errorf(http.StatusConflict, "Container %s is paused, unpause the container before exec", name)
}

// checkStart rejects the start of an exec without using the exec up. As in Docker, an exec that has not started expires
// when its container stops. The node reports any other failure.
func (a api) checkStart(ctx context.Context, execID string) error {
	e, err := a.execs.get(ctx, execID)
	if err != nil || e.claimed.Load() {
		return err
	}
	switch v, err := find(ctx, a.containers, pod.DistinctID(e.containerID), false); {
	case err != nil:
		return nil //nolint:nilerr // the start reports the failure
	case !v.running() || !v.status().GetStartedAt().AsTime().Equal(e.containerStart):
		return rest.Missing(errdefs.ErrNotFound, "exec instance", execID)
	case v.state() == container.StatePaused:
		return errExecPaused(v.dockerID())
	}
	return nil
}

// checkUser rejects a user that a container does not have. The start of the exec reports any other failure, so an older
// node that lacks the method still works.
func (a api) checkUser(ctx context.Context, v view, user string) error {
	if user == "" {
		return nil
	}
	if _, err := a.inside.ResolveUser(ctx, &insidepb.ResolveUserRequest{ContainerId: v.id(), User: user}); errdefs.IsInvalidArgument(err) {
		return err
	}
	return nil
}

func newExec(r container.ExecCreateRequest, v view) (*exec, error) {
	if len(r.Cmd) == 0 {
		return nil, rest.Invalidf("No exec command specified")
	}
	keys, keysErr := parseDetachKeys(r.DetachKeys, r.Tty)
	size, sizeErr := sizeOf(r.ConsoleSize)
	// Drop the entries without a value. docker sends a bare name for "-e NAME" if NAME is not set in its own
	// environment.
	env := slices.DeleteFunc(r.Env, func(entry string) bool { return !strings.Contains(entry, "=") })
	e := &exec{
		nodeID: v.GetTask().GetNodeId(), containerID: v.id(), size: size, opened: make(chan struct{}),
		command: &insidepb.Command{Args: r.Cmd, Env: env, User: r.User, Dir: r.WorkingDir, Tty: r.Tty, Privileged: r.Privileged},
		streams: streams{stdin: r.AttachStdin, stdout: r.AttachStdout, stderr: r.AttachStderr, detachKeys: keys},
	}
	v.initExec(e)
	return e, cmp.Or(keysErr, sizeErr)
}

// startRequest is the body that starts an exec. Only Detach, Tty and ConsoleSize are used. Older
// clients repeat the fields of the create request.
type startRequest struct {
	container.ExecCreateRequest
	Detach bool
}

func (a api) startExec(ctx context.Context, c *rest.Call) error {
	var r startRequest
	if err := c.Decode(&r); err != nil {
		return err
	}
	size, err := sizeOf(r.ConsoleSize)
	if err != nil {
		return err
	}
	if err := a.checkStart(ctx, c.Name); err != nil {
		return err
	}
	e, err := a.execs.claim(ctx, c.Name)
	if err != nil {
		return err
	}
	var (
		client rest.Stdio
		wanted streams
	)
	if !r.Detach {
		// Hijack before the command starts, because docker-py loses output that arrives with the headers.
		if client, err = c.Hijack(ctx, r.Tty); err != nil {
			e.fail(err)
			return err
		}
		wanted = e.streams
	}
	// The session may outlive the call, so that the exit status can be queried later.
	sessionCtx, hangUp := context.WithCancel(call.To(context.WithoutCancel(ctx), e.nodeID))
	s, err := openSession(sessionCtx, a.inside, &insidepb.Start{
		ContainerId: e.containerID, Size: cmp.Or(size, e.size), Kind: &insidepb.Start_Exec{Exec: &insidepb.Exec{Command: e.command, Id: e.eventID}},
	}, wanted)
	if err != nil {
		hangUp()
		e.fail(err)
		return reportNotStarted(client, err)
	}
	e.sessionID, e.hangUp = s.id, hangUp
	e.pid.Store(int64(s.pid))
	close(e.opened)
	done := make(chan error, 1)
	go func() {
		defer hangUp()
		code, err := s.copyOutput(wanted.only(client))
		e.finish(code, err)
		done <- err
	}()
	if r.Detach {
		return nil
	}
	err = s.serve(ctx, client, done)
	a.clientLeft(e, c, err)
	return err
}

// clientLeft is called when an exec no longer has a client: the command exited, or the client detached or disconnected.
// err is set after a disconnect.
func (a api) clientLeft(e *exec, start *rest.Call, err error) {
	switch {
	case e.outlivesClient:
		if e.command.GetTty() && e.stdin && e.running() {
			a.execs.abandon(e)
		}
	case err != nil && (e.stdin || start.Request.Header.Get("Upgrade") != ""):
		// Close the session after a disconnect. The exception is a client that sent no Upgrade header, because such
		// clients often disconnect immediately and poll for the exit status. Their command keeps running, unless it
		// would wait for input.
		e.hangUp()
	}
}

// reportNotStarted prints the error to an attached client, as a shell would, so that the client
// goes on to query the exit status.
func reportNotStarted(client rest.Stdio, err error) error {
	if _, isCommand := errors.AsType[execError](err); isCommand && client.Err == nil {
		return rest.Invalidf("%v", err)
	}
	if client.Err == nil {
		return err
	}
	_, err = fmt.Fprintf(client.Err, "%s\r\n", rest.ErrorOf(err).Message)
	return err
}

func (a api) resizeExec(ctx context.Context, c *rest.Call) error {
	size, sizeErr := terminalSize(c)
	e, err := a.execs.get(ctx, c.Name)
	if err = cmp.Or(sizeErr, err); err != nil {
		return err
	}
	select {
	case <-e.opened:
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(startTimeout):
		return rest.Errorf(http.StatusConflict, "exec %s has not started", e.id)
	}
	if e.exitCode.Load() == nil {
		if _, err = a.inside.ResizeSession(call.To(ctx, e.nodeID), &insidepb.ResizeSessionRequest{SessionId: e.sessionID, Size: size}); err == nil {
			return nil
		}
	}
	// Only a stopped container is an error after the exit, because docker also resizes an exec that has exited.
	if v, failed := find(ctx, a.containers, pod.DistinctID(e.containerID), false); failed == nil && !v.running() {
		return v.checkRunning()
	}
	return err
}

func (a api) inspectExec(ctx context.Context, c *rest.Call) error {
	e, err := a.execs.get(ctx, c.Name)
	if err != nil {
		return err
	}
	cmd, code := e.command, e.exitCode.Load()
	return c.JSON(http.StatusOK, container.ExecInspectResponse{
		ID: e.id, ContainerID: pod.DistinctID(e.containerID), Running: code == nil && e.claimed.Load(), ExitCode: code, Pid: int(e.pid.Load()),
		OpenStdin: e.stdin, OpenStdout: e.stdout, OpenStderr: e.stderr, DetachKeys: e.detachKeys,
		ProcessConfig: &container.ExecProcessConfig{
			Entrypoint: cmd.GetArgs()[0], Arguments: cmd.GetArgs()[1:], Tty: cmd.GetTty(), Privileged: new(cmd.GetPrivileged()), User: cmd.GetUser(),
		},
	})
}
