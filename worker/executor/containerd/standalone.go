package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/host/crun"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/logship"
	"github.com/muster/muster/worker/runconfig"
	"github.com/muster/muster/worker/tasklog"
	"github.com/muster/muster/worker/volumes"
)

// drainTimeout limits how long an exit waits for the logger to store the last output.
const drainTimeout = 2 * time.Second

// Container describes a standalone container to the executor.
type Container struct {
	// Task has the container's ID and the settings that it shares with tasks. Its strings are not templates.
	Task       *clusterpb.Task
	Name       string
	Image      *images.Image
	DomainName string
	Runtime    *standalonepb.Runtime

	// The remaining fields apply to one run.

	// Netns is the path of the network namespace. If it is empty, the namespace is selected by the task's networks or
	// by the Network field.
	Netns string
	// Network, PID and IPC are the containers whose namespaces this one joins, or nil.
	Network, PID, IPC *Peer
	// DirectDNS puts the DNS servers of the task's spec, or else the host's, into resolv.conf instead of the embedded
	// resolver.
	DirectDNS bool
	// IPv6 is set if the container has an IPv6 address.
	IPv6 bool
}

// Peer is a running standalone container.
type Peer struct {
	ID  string
	Pid uint32
}

// Standalone runs standalone containers. Unlike a task, such a container runs any number of times on the same file
// system. Calls that change a container must be serialized per container.
type Standalone struct {
	executor.Freezer
	x      *Executor
	images *images.Store
}

// Exit describes how and when the process of a standalone container exited.
type Exit struct {
	executor.Exit
	At time.Time
}

// NewStandalone wraps an executor whose Config.Standalone is set. Unless [Managed.KeepExits] has the executor, call
// NewStandalone before containerd starts, which discards the status of a process that exited while it was down.
func NewStandalone(ctx context.Context, x *Executor, store *images.Store) *Standalone {
	if !x.exitsAreKept {
		x.recordExits(ctx, filepath.Join(x.cfg.StateDir, "tasks"))
	}
	return &Standalone{Freezer: containerAccess{x}, x: x, images: store}
}

// Image returns a local image by name, ID or ID prefix; see [images.Resolve].
func (s *Standalone) Image(ctx context.Context, name, platform string) (*images.Image, error) {
	return images.Resolve(ctx, s.images, name, platform)
}

// Create creates a container's file system, volumes, log driver and containerd record. The record keeps the image
// from being deleted. Create keeps the parts that already exist. After an error, call Remove.
func (s *Standalone) Create(ctx context.Context, c Container) error {
	x, id := s.x, c.Task.GetId()
	ctx = x.inNamespace(ctx)
	if err := checkCPUSets(c.Task.GetSpec().GetLimits(), x.host.Machine); err != nil {
		return err
	}
	if err := s.snapshot(ctx, c); err != nil {
		return err
	}
	if err := x.addDockerFiles(ctx, rootKey(id), 0); err != nil {
		return err
	}
	if err := x.createWorkdir(ctx, c); err != nil {
		return err
	}
	resolved, mounts, err := s.mounts(ctx, c)
	if err != nil {
		return err
	}
	if err := x.populateVolumes(ctx, id, resolved); err != nil {
		return err
	}
	main := pod.Main(c.Task.GetSpec())
	labels := maps.Collect(maps.All(c.Image.Config.Labels))
	maps.Copy(labels, main.GetLabels())
	err = x.cfg.Logs.Add(logship.Container{
		Task: c.Task, Name: c.Name, Node: x.node, ImageDigest: c.Image.Digest.String(), Labels: labels,
		Env: runconfig.Environment(main, c.Image.Config.Env, runconfig.Hostname(c.Task)),
	})
	if err != nil {
		return err
	}
	record := containers.Container{ID: id, Image: c.Image.Name, Labels: snapshothook.Select(labels)}
	record.Labels[standaloneLabel], record.Labels[nodeLabel] = "true", x.cfg.NodeName
	// The full OCI spec is stored on each start. This initial spec has only the fields needed to access the container's
	// files.
	return x.createRecord(ctx, record, &specs.Spec{
		Version: specs.Version, Root: &specs.Root{Readonly: main.GetReadOnly()}, Mounts: mergeMounts(nil, mounts),
		Process: &specs.Process{}, Linux: &specs.Linux{},
	})
}

func (s *Standalone) snapshot(ctx context.Context, c Container) error {
	err := s.x.snapshot(ctx, rootKey(c.Task.GetId()), c.Image.ChainID, nil)
	if !errdefs.IsNotFound(err) {
		return err
	}
	// Evict the image from the image store's cache, because its snapshot was removed directly in containerd.
	s.images.Forget(c.Image)
	if _, err := s.Image(ctx, c.Image.Digest.String(), c.Image.Platform); err != nil {
		return err
	}
	return s.x.snapshot(ctx, rootKey(c.Task.GetId()), c.Image.ChainID, nil)
}

// mounts prepares the sources of a container's mounts. As in Docker, an existing volume keeps its options, regardless
// of the mount's options.
func (s *Standalone) mounts(ctx context.Context, c Container) ([]resolvedMount, []specs.Mount, error) {
	t := proto.CloneOf(c.Task)
	for _, m := range pod.Mounts(t.GetSpec()) {
		if v := m.GetVolume(); v != nil {
			_, actual := volumes.Locate(s.x.cfg.Volumes, v.GetVolume())
			v.Volume.Options = actual.GetOptions()
		}
	}
	resolved, err := s.x.prepareMounts(ctx, executor.Request{Task: t}, func(string) {})
	if err != nil {
		return nil, nil, err
	}
	mounts, err := mountsOf(resolved, s.x.host, s.x.cfg.StateDir)
	return resolved, mounts, err
}

// Load creates the process of a container and returns its PID. The process is paused before its first instruction.
// After an error, and after the process has exited, call Reap.
func (s *Standalone) Load(ctx context.Context, c Container) (pid uint32, err error) {
	x, id := s.x, c.Task.GetId()
	ctx = x.inNamespace(ctx)
	s.Adopt(id, c.Runtime)
	if err := x.deleteExitRecord(id); err != nil {
		return 0, err
	}
	ociSpec, err := s.spec(ctx, c)
	if err != nil {
		return 0, err
	}
	if err := s.storeSpec(ctx, c, ociSpec); err != nil {
		return 0, fmt.Errorf("store OCI spec: %w", err)
	}
	release, err := x.starting.acquire(ctx)
	if err != nil {
		return 0, err
	}
	defer release()
	err = withRetry(ctx, func() error { return x.createTask(ctx, c.Task) })
	if errdefs.IsAlreadyExists(err) { // an earlier Reap failed
		if err = x.deleteTask(ctx, id); err == nil {
			err = toErrdefs(x.createTask(ctx, c.Task))
		}
	}
	if err != nil {
		return 0, fmt.Errorf("create process: %w", x.startError(err))
	}
	p, err := x.process(ctx, id)
	return p.GetPid(), err
}

// storeSpec stores the spec of a run. It recreates the containerd record if an earlier release has removed it.
func (s *Standalone) storeSpec(ctx context.Context, c Container, ociSpec *specs.Spec) error {
	raw, err := typeurl.MarshalAny(ociSpec)
	if err != nil {
		return err
	}
	update := func() error {
		_, err := s.x.containers().Update(ctx, containers.Container{ID: c.Task.GetId(), Spec: raw}, "spec")
		return err
	}
	if err := withRetry(ctx, update); !errdefs.IsNotFound(err) {
		return err
	}
	if err := s.Create(ctx, c); err != nil {
		return err
	}
	return withRetry(ctx, update)
}

// Adopt records the settings that are needed to find a container's process. An earlier daemon may have started that
// process.
func (s *Standalone) Adopt(id string, r *standalonepb.Runtime) {
	if parent := r.GetCgroupParent(); parent != "" {
		s.x.mu.Lock()
		defer s.x.mu.Unlock()
		s.x.parents[id] = path.Join("/", parent)
	}
}

// Run starts the process that Load created, unless it was started before, and returns its PID.
func (s *Standalone) Run(ctx context.Context, id string) (pid uint32, err error) {
	status, err := s.x.run(s.x.inNamespace(ctx), id)
	return status.GetPid(), err
}

// Wait is like [Executor.Wait], but also reports the time of the exit. It waits for an unresponsive containerd, because a
// restart policy would otherwise use up its attempts.
func (s *Standalone) Wait(ctx context.Context, id string) (Exit, error) {
	return s.x.waitWithContainerd(s.x.inNamespace(ctx), id)
}

// Reap kills a container's process if it still runs, and frees its shim, cgroup and pipes. It waits up to drainTimeout
// until the log contains all of the process's output.
func (s *Standalone) Reap(ctx context.Context, id string) error {
	x := s.x
	ctx = x.inNamespace(ctx)
	tasklog.Unblock(x.cfg.RunDir, id)
	if err := x.deleteTask(ctx, id); err != nil {
		return err
	}
	x.awaitOutput(ctx, id)
	return errors.Join(tasklog.RemovePipes(x.cfg.RunDir, id), unmountShm(x.taskDir(id)))
}

// Unpin lets a container's image be removed while the container still exists.
//
// Deprecated: [Standalone.Remove] releases the image.
func (s *Standalone) Unpin(ctx context.Context, id string) error {
	ctx = s.x.inNamespace(ctx)
	err := withRetry(ctx, func() error {
		_, err := s.x.containers().Update(ctx, containers.Container{ID: id}, "image")
		return err
	})
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("release the image: %w", err)
	}
	return nil
}

// Remove deletes a container with its file system and logs, and releases its volumes.
func (s *Standalone) Remove(ctx context.Context, id string) error {
	if err := unmountShm(s.x.taskDir(id)); err != nil {
		return err
	}
	if err := os.Remove(s.x.etcLink(id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.x.Remove(ctx, id); err != nil {
		return err
	}
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	delete(s.x.parents, id)
	return nil
}

// RemoveLogs removes the logs of all containers for which the "exists" callback returns false. A daemon leaves such
// logs behind if it stops before the log driver has delivered them.
func (s *Standalone) RemoveLogs(exists func(id string) bool) error {
	ids, err := tasklog.Tasks(s.x.cfg.StateDir)
	for _, id := range s.x.owned(ids) {
		if !exists(id) {
			err = errors.Join(err, s.x.cfg.Logs.Remove(id))
		}
	}
	return err
}

// Update applies a container's resource limits to its running process.
func (s *Standalone) Update(ctx context.Context, c Container) error {
	limits, err := updatedLimits(ctx, c, s.x.host.Machine)
	if err != nil {
		return err
	}
	id := c.Task.GetId()
	ociSpec, err := s.x.storedSpec(s.x.inNamespace(ctx), id)
	if err != nil {
		return err
	}
	s.x.currentParent(id).KeepLimits(limits)
	crun.AdaptLimits(ociSpec, limits)
	raw, err := typeurl.MarshalAnyToProto(limits)
	if err != nil {
		return fmt.Errorf("encode resource limits: %w", err)
	}
	if _, err := s.x.tasks().Update(s.x.inNamespace(ctx), &tasks.UpdateTaskRequest{ContainerID: id, Resources: raw}); err != nil {
		return shortenError(toErrdefs(err))
	}
	return s.x.cgroupTreeOf(id).Propagate(ctx, id)
}

// Exec runs a health check; see [Executor.Exec].
func (s *Standalone) Exec(ctx context.Context, id string, argv []string) (int32, string, error) {
	return s.x.Exec(ctx, id, argv)
}

// HealthCheck returns the health check of a container with the given image, or nil; see [executor.MergeHealth].
func HealthCheck(c *clusterpb.ContainerSpec, img *images.Image) *clusterpb.HealthCheck {
	return executor.MergeHealth(c.GetHealth(), imageHealth(img.Config.Healthcheck))
}
