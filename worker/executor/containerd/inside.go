package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/containerd/containerd/api/services/tasks/v1"
	taskpb "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/volume/archive"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/confinement"
	"github.com/muster/muster/worker/executor/enter"
	"github.com/muster/muster/worker/executor/session"
	"github.com/muster/muster/worker/runconfig"
)

// containerAccess implements executor.Inside.
type containerAccess struct{ x *Executor }

// Inside returns the interface for accessing an executor's containers. The executor's namespace
// must be its client's default namespace.
func Inside(x *Executor) executor.Inside { return containerAccess{x} }

func (in containerAccess) ref(id, execID string) session.Ref {
	return session.Ref{Tasks: in.x.tasks(), Container: id, Exec: execID}
}

// pid returns the PID of a running container's main process.
func (in containerAccess) pid(ctx context.Context, id string) (uint32, error) {
	p, err := in.x.process(ctx, id)
	if errdefs.IsNotFound(err) || err == nil && !running(p) {
		return 0, fmt.Errorf("container %s is not running: %w", id, errdefs.ErrFailedPrecondition)
	}
	return p.GetPid(), err
}

func (in containerAccess) enter(ctx context.Context, id string) (*enter.Container, error) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	pid, err := in.pid(ctx, id)
	if err != nil {
		return nil, err
	}
	spec, err := in.x.storedSpec(ctx, id)
	if err != nil {
		return nil, err
	}
	c, err := enter.Open(pid, spec)
	if err != nil {
		return nil, err
	}
	if _, err := in.pid(ctx, id); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Open implements executor.Inside.
func (in containerAccess) Open(ctx context.Context, sessionID string, start *insidepb.Start, progress func(string)) (executor.Process, error) {
	ctx, id := in.x.inNamespace(ctx), start.GetContainerId()
	switch {
	case start.GetExec() != nil:
		return in.exec(ctx, sessionID, start)
	case start.GetDebug() != nil:
		return in.debug(ctx, sessionID, start, progress)
	case start.GetStdin() && start.GetAttach().GetStdinOnce():
		return session.AttachOnce(ctx, in.ref(id, ""), in.x.cfg.RunDir, in.x.inputPipe(id))
	case start.GetStdin():
		return session.Attach(ctx, in.ref(id, ""), in.x.cfg.RunDir, in.x.inputPipe(id))
	default:
		return session.Attach(ctx, in.ref(id, ""), in.x.cfg.RunDir, "")
	}
}

func (in containerAccess) exec(ctx context.Context, execID string, start *insidepb.Start) (executor.Process, error) {
	id := start.GetContainerId()
	p, err := in.commandSpec(ctx, id, start.GetExec().GetCommand())
	if err != nil {
		return nil, err
	}
	p.ConsoleSize = consoleSize(start.GetSize())
	spec, err := typeurl.MarshalAnyToProto(p)
	if err != nil {
		return nil, fmt.Errorf("encode the process: %w", err)
	}
	if pid, err := in.pid(ctx, id); err == nil {
		defer trimRuntimeLog(id, pid)
	}
	return in.x.startSession(ctx, session.Config{
		Ref: in.ref(id, execID), Executable: cmp.Or(p.Args...), TTY: p.Terminal, Stdin: start.GetStdin(), Detached: start.GetExec().GetDetached(),
		Dir: filepath.Join(execDir(in.x.cfg.RunDir, id), execID), // staleExecs scans this directory
		Create: func(ctx context.Context, io session.Stdio) error {
			_, err := in.x.tasks().Exec(ctx, &tasks.ExecProcessRequest{
				ContainerID: id, ExecID: execID, Spec: spec, Terminal: p.Terminal, Stdin: io.Stdin, Stdout: io.Stdout, Stderr: io.Stderr,
			})
			return toErrdefs(err)
		},
		Delete: func(ctx context.Context) error {
			_, err := in.x.tasks().DeleteProcess(ctx, &tasks.DeleteProcessRequest{ContainerID: id, ExecID: execID})
			return toErrdefs(err)
		},
	})
}

func (x *Executor) startSession(ctx context.Context, cfg session.Config) (executor.Process, error) {
	ctx, cancel := detachedContext(ctx)
	defer cancel()
	p, err := session.Start(ctx, cfg)
	if err != nil {
		return nil, x.startError(err)
	}
	return p, nil
}

// commandSpec returns the container's process spec with the overrides in cmd applied.
func (in containerAccess) commandSpec(ctx context.Context, id string, cmd *insidepb.Command) (*specs.Process, error) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	spec, err := in.x.storedSpec(ctx, id)
	if err != nil {
		return nil, err
	}
	p, args := spec.Process, cmd.GetArgs()
	if slices.Equal(args, []string{oneoff.Command}) && slices.Index(p.Args, idleFlag) == 1 {
		args = p.Args[2:]
	}
	p.Args, p.Terminal, p.Cwd = args, cmd.GetTty(), cmp.Or(cmd.GetDir(), p.Cwd)
	if spec.Annotations[defaultTermAnnotation] != "" {
		p.Env = slices.DeleteFunc(p.Env, func(entry string) bool { return strings.HasPrefix(entry, "TERM=") })
	}
	p.Env = runconfig.Environment(&clusterpb.ContainerSpec{Tty: cmd.GetTty(), Env: cmd.GetEnv()}, p.Env, spec.Hostname)
	if cmd.GetUser() != "" {
		c, err := in.enter(ctx, id)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		if p.User, err = c.User(cmd.GetUser()); err != nil {
			return nil, err
		}
	}
	confinement.ApplyToCommand(p, cmd.GetPrivileged(), in.x.host.Machine)
	return p, checkProcessStrings(p)
}

func consoleSize(size *insidepb.Size) *specs.Box {
	return &specs.Box{Width: uint(size.GetColumns()), Height: uint(size.GetRows())}
}

// Kill implements executor.Inside.
func (in containerAccess) Kill(ctx context.Context, id string, sig syscall.Signal) error {
	return in.x.kill(ctx, id, sig)
}

// Resize implements executor.Inside.
func (in containerAccess) Resize(ctx context.Context, id string, size *insidepb.Size) error {
	return in.ref(id, "").Resize(ctx, size)
}

// Root implements executor.Inside.
func (in containerAccess) Root(ctx context.Context, id string) (archive.Root, error) {
	c, err := in.enter(ctx, id)
	if err != nil {
		return archive.Root{}, err
	}
	defer c.Close()
	return c.Root()
}

// Dial implements executor.Inside.
func (in containerAccess) Dial(ctx context.Context, id, addr string) (executor.Conn, error) {
	return in.x.Dial(ctx, id, addr)
}

// Dial implements executor.Dialer.
func (x *Executor) Dial(ctx context.Context, id, addr string) (*net.TCPConn, error) {
	c, err := containerAccess{x}.enter(ctx, id)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Dial(ctx, addr)
}

// Processes implements executor.Inside.
func (in containerAccess) Processes(ctx context.Context, id string) (*insidepb.ListProcessesResponse, error) {
	c, err := in.enter(ctx, id)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	pids, err := in.ref(id, "").Pids(ctx)
	if err != nil {
		return nil, err
	}
	return c.Processes(pids), nil
}

// Freeze implements executor.Freezer.
func (in containerAccess) Freeze(ctx context.Context, id string) error {
	p, err := in.x.process(ctx, id)
	if err == nil && p.GetStatus() != taskpb.Status_PAUSED {
		_, err = in.x.tasks().Pause(ctx, &tasks.PauseTaskRequest{ContainerID: id})
	}
	return toErrdefs(err)
}

// Thaw implements executor.Freezer.
func (in containerAccess) Thaw(ctx context.Context, id string) error {
	p, err := in.x.process(ctx, id)
	if errdefs.IsNotFound(err) {
		return in.thawOrphan(ctx, id)
	}
	if err == nil && p.GetStatus() == taskpb.Status_PAUSED {
		_, err = in.x.tasks().Resume(ctx, &tasks.ResumeTaskRequest{ContainerID: id})
	}
	return toErrdefs(err)
}

// thawOrphan thaws a container that containerd has lost track of. With cgroups v1, a frozen
// container cannot even be killed.
func (in containerAccess) thawOrphan(ctx context.Context, id string) error {
	leave, err := in.x.cfg.Gate.Enter(ctx, id)
	if err != nil {
		return err
	}
	defer leave()
	return in.x.freezer(id).Thaw()
}
