package containerd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/enter"
	"github.com/muster/muster/worker/executor/session"
	"github.com/muster/muster/worker/images"
)

// debugInfix separates the task ID from the session ID in a debug container's ID. The names of pod containers never
// contain a dot, so the result cannot collide with the ID of a pod's container.
const debugInfix = ".debug."

func (in containerAccess) debug(ctx context.Context, sessionID string, start *insidepb.Start, progress func(string)) (executor.Process, error) {
	target, err := in.enter(ctx, start.GetContainerId())
	if err != nil {
		return nil, err
	}
	defer target.Close()
	debugImage, cmd := start.GetDebug().GetImage(), start.GetDebug().GetCommand()
	img, err := in.x.cfg.Images.Ensure(ctx, debugImage.GetReference(), images.SourceOf(debugImage), start.GetDebug().GetRegistryAuth(),
		func(p images.Progress) { progress(describe(p)) })
	if err != nil {
		return nil, err
	}
	id := pod.TaskID(start.GetContainerId()) + debugInfix + sessionID
	d := debugContainer{x: in.x, image: img, target: target, size: start.GetSize(), task: &clusterpb.Task{Id: id, Spec: &clusterpb.TaskSpec{
		Hostname: target.Spec.Hostname,
		Containers: []*clusterpb.ContainerSpec{{
			Image: debugImage.GetReference(), Command: cmd.GetArgs(), Env: cmd.GetEnv(), User: cmd.GetUser(), Dir: cmd.GetDir(),
			Tty: cmd.GetTty(), Privileged: cmd.GetPrivileged(),
			StopSignal: "SIGHUP",               // an interactive shell ignores SIGTERM
			CapAdd:     []string{"SYS_PTRACE"}, // for debuggers, and for the target's files at /proc/1/root
		}},
	}}}
	return in.x.startSession(ctx, session.Config{
		Ref: in.ref(id, ""), Dir: execDir(in.x.cfg.RunDir, id), TTY: cmd.GetTty(), Stdin: start.GetStdin(),
		Create: d.create, Delete: func(ctx context.Context) error { return in.x.Release(ctx, id) },
	})
}

// Sweep implements executor.Inside.
func (in containerAccess) Sweep(ctx context.Context, open func(sessionID string) bool) error {
	ids, err := in.x.containerIDs(ctx)
	for _, id := range ids {
		if _, sessionID, isDebug := strings.Cut(id, debugInfix); isDebug && !open(sessionID) {
			err = cmp.Or(err, in.x.Release(ctx, id))
		}
	}
	return err
}

// debugContainer describes a container that runs in another container's namespaces.
type debugContainer struct {
	x      *Executor
	task   *clusterpb.Task
	image  *images.Image
	target *enter.Container
	size   *insidepb.Size
}

// create creates the container's snapshot, record and process.
func (d debugContainer) create(ctx context.Context, io session.Stdio) error {
	x, id := d.x, d.task.GetId()
	var opts []snapshots.Opt
	if linux := d.target.Spec.Linux; len(linux.UIDMappings) > 0 {
		opts = append(opts, client.WithUserNSRemapperLabels(linux.UIDMappings, linux.GIDMappings))
	}
	if err := x.snapshot(ctx, id, d.image.ChainID, opts); err != nil {
		return err
	}
	spec, err := d.spec(ctx)
	if err != nil {
		return err
	}
	_, err = x.containers().Create(ctx, containers.Container{
		ID: id, Labels: x.labels(d.task, d.image), Image: d.image.Name, Runtime: containers.RuntimeInfo{Name: runtimeName},
		Spec: spec, SnapshotKey: id, Snapshotter: x.cfg.Snapshotter,
	})
	if err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	layers, err := x.snapshots().Mounts(ctx, id)
	if err != nil {
		return fmt.Errorf("find root file system: %w", err)
	}
	return toErrdefs(x.createProcess(ctx, &tasks.CreateTaskRequest{
		ContainerID: id, Rootfs: mount.ToProto(layers),
		Terminal: pod.Main(d.task.GetSpec()).GetTty(), Stdin: io.Stdin, Stdout: io.Stdout, Stderr: io.Stderr,
	}))
}

func (d debugContainer) spec(ctx context.Context) (typeurl.Any, error) {
	id, target := d.task.GetId(), d.target.Spec
	user, err := d.x.user(ctx, d.image.ChainID, id, cmp.Or(pod.Main(d.task.GetSpec()).GetUser(), d.image.Config.User), nil)
	if err != nil {
		return nil, err
	}
	files := slices.DeleteFunc(slices.Clone(target.Mounts), func(m specs.Mount) bool {
		return !slices.Contains([]string{hostnameFile, hostsFile, resolvFile}, m.Destination)
	})
	s, err := specInputs{task: d.task, image: d.image, host: d.x.host, user: user, cgroup: d.x.nextParent(id), files: files}.spec(ctx)
	if err != nil {
		return nil, err
	}
	s.Hostname, s.Linux.Sysctl = "", nil // setting these would change the target container
	s.Linux.Namespaces, s.Linux.UIDMappings, s.Linux.GIDMappings = d.target.Namespaces(), target.Linux.UIDMappings, target.Linux.GIDMappings
	if s.Process.ApparmorProfile != target.Process.ApparmorProfile {
		// Run unconfined. The default profile denies ptrace and access to /proc/1/root if the target has a different
		// profile.
		s.Process.ApparmorProfile = ""
	}
	s.Process.ConsoleSize = consoleSize(d.size)
	return typeurl.MarshalAny(s)
}
