package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/host/apparmor"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/userns"
	"github.com/muster/muster/worker/files"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/logship"
	"github.com/muster/muster/worker/runconfig"
)

// rootLabel prevents containerd from garbage-collecting a snapshot before its container exists. A
// lease would cost two more writes per task.
const rootLabel = "containerd.io/gc.root"

// maxLabel is containerd's limit for a key and its value.
const maxLabel = 4096

// Prepare implements executor.Executor.
func (x *Executor) Prepare(ctx context.Context, r executor.Request, progress func(message string)) error {
	ctx = x.inNamespace(ctx)
	node := x.node
	node.IP = r.NodeIP
	t, err := spec.Expand(r.Task, node)
	if err != nil {
		return err
	}
	r.Task = t
	mounts, err := x.prepareMounts(ctx, r, progress)
	if err != nil {
		return err
	}
	err = withRetry(ctx, func() error {
		_, err := x.containers().Get(ctx, t.GetId())
		return err
	})
	if err == nil {
		return nil
	}
	if !errdefs.IsNotFound(err) {
		return fmt.Errorf("look up the container: %w", err)
	}
	img, err := x.ensureImage(ctx, r, pod.Main(t.GetSpec()).GetImage(), progress)
	if err != nil {
		return err
	}
	if err := x.cfg.Files.Fetch(ctx, t); err != nil {
		return err
	}
	release, err := x.preparing.acquire(ctx)
	if err != nil {
		return err
	}
	defer release()
	done := x.cfg.Canary.observe(ctx, false)
	err = x.create(ctx, r, node, img, mounts)
	done(err)
	if errdefs.IsNotFound(err) {
		// Evict the image from the image store's cache, because its snapshot was removed directly in containerd.
		x.cfg.Images.Forget(img)
		if img, err = x.ensureImage(ctx, r, pod.Main(t.GetSpec()).GetImage(), progress); err != nil {
			return err
		}
		err = x.create(ctx, r, node, img, mounts)
	}
	if errors.Is(err, syscall.ENOSPC) {
		return x.markFullRunDir(err)
	}
	return err
}

// ensureImage makes an image available on the node. The parameter "written" is the image reference as it
// appears in the task's spec.
func (x *Executor) ensureImage(ctx context.Context, r executor.Request, written string, progress func(string)) (*images.Image, error) {
	name, auth := spec.ImageToPull(r.Task.GetImages(), written), spec.ImageLogin(pod.Main(r.Task.GetSpec()), written)
	listed := source(r.Sources, pod.Pinned(r.Task.GetImages(), written))
	from := images.SourceOf(listed)
	from.Pull = pod.Main(r.Task.GetSpec()).GetPull()
	return x.cfg.Images.Ensure(ctx, name, from, cmp.Or(listed.GetRegistryAuth(), auth), func(p images.Progress) { progress(describe(p)) })
}

// source returns the entry for an image, or nil.
func source(sources []*dispatchpb.ImageSource, name string) *dispatchpb.ImageSource {
	for _, s := range sources {
		if s.GetImage() == name {
			return s
		}
	}
	return nil
}

// describe returns a short progress message for an image pull.
func describe(p images.Progress) string {
	switch {
	case p.Stage == "fetching" && p.Total > 0:
		return fmt.Sprintf("pulling image %d %%", min(100, 100*p.Done/p.Total))
	case p.Stage == "unpacking":
		return "unpacking image"
	default:
		return "pulling image"
	}
}

// create creates the namespaces, snapshot, files and container. Each step is idempotent.
func (x *Executor) create(ctx context.Context, r executor.Request, node template.Node, img *images.Image, mounts []resolvedMount) error {
	t := r.Task
	users, err := x.userNamespace(ctx, t)
	if err != nil {
		return err
	}
	// A failed attempt may have left a snapshot, and the image may have changed since.
	if left, err := x.snapshots().Stat(ctx, t.GetId()); err == nil && left.Parent != img.ChainID {
		if err := x.deleteContainer(ctx, t.GetId()); err != nil {
			return err
		}
	}
	// The snapshot waits for the disk, so attach the network in the meantime.
	var snapshot errgroup.Group
	snapshot.Go(func() error { return x.snapshot(ctx, t.GetId(), img.ChainID, users.SnapshotOpts()) })
	netns, err := x.attach(ctx, t)
	if err := cmp.Or(err, snapshot.Wait()); err != nil {
		return err
	}
	if mounts, err = x.withImageVolumes(ctx, t, mounts, img); err != nil {
		return err
	}
	emptyMount := findNewVolume(mounts)
	ociSpec, err := x.spec(ctx, r, node, img, users, netns, mounts)
	if err != nil {
		return err
	}
	if err := x.trackAnonymous(t, mounts, ociSpec); err != nil {
		return err
	}
	// The volumes are populated by now. They must not inherit these files' owner, which is an ID of the host.
	if !pod.IsKubernetes(t.GetSpec()) {
		if err := x.addDockerFiles(ctx, t.GetId(), int(cmp.Or(users, new(userns.Namespace)).Root)); err != nil {
			return err
		}
	}
	if err := apparmor.Ensure(ctx, ociSpec.Process.ApparmorProfile); err != nil { // a failure here rejects the task
		return err
	}
	if err := x.withholdSecrets(t, img, ociSpec); err != nil {
		return err
	}
	check, err := encodeHealthCheck(t, img)
	if err != nil {
		return err
	}
	labels := x.labels(t, img)
	labels[newVolumeLabel] = emptyMount
	err = x.cfg.Logs.Add(logship.Container{Task: t, Node: node, ImageDigest: img.Digest.String(), Labels: labels, Env: publicEnv(t, img, ociSpec)})
	if err != nil {
		return err
	}
	record := containers.Container{ID: t.GetId(), Image: img.Name, Labels: labels, Extensions: map[string]typeurl.Any{checkExtension: check}}
	return x.createRecord(ctx, record, ociSpec)
}

// publicEnv returns the variables that a log driver may attach to log lines. They exclude the values from environment
// files.
func publicEnv(t *clusterpb.Task, img *images.Image, ociSpec *specs.Spec) []string {
	if c := pod.Main(t.GetSpec()); slices.ContainsFunc(c.GetFiles(), (*clusterpb.FileReference).GetEnv) {
		return runconfig.Environment(c, img.Config.Env, ociSpec.Hostname)
	}
	return ociSpec.Process.Env
}

// gcRootOpt protects a snapshot from garbage collection until it is removed.
func gcRootOpt() snapshots.Opt {
	return snapshots.WithLabels(map[string]string{rootLabel: time.Now().UTC().Format(time.RFC3339)})
}

func (x *Executor) snapshot(ctx context.Context, key, parent string, opts []snapshots.Opt) error {
	err := withRetry(ctx, func() error {
		_, err := x.snapshots().Prepare(ctx, key, parent, append(opts, gcRootOpt())...)
		return err
	})
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return fmt.Errorf("create root file system: %w", err)
	}
	return nil
}

func (x *Executor) spec(ctx context.Context, r executor.Request, node template.Node, img *images.Image, users *userns.Namespace, netns string, resolved []resolvedMount) (*specs.Spec, error) {
	t, err := runconfig.WithMachineHostname(r.Task)
	if err != nil {
		return nil, err
	}
	user, err := x.taskUser(ctx, t, img)
	if err != nil {
		return nil, err
	}
	x.warnOfLoweredLimit(t.GetId(), pod.Main(t.GetSpec()))
	if err := x.populateVolumes(ctx, t.GetId(), resolved); err != nil {
		return nil, err
	}
	if err := x.claimProjectVolumes(resolved, user); err != nil {
		return nil, err
	}
	if err := x.shareVolumes(ctx, t, resolved); err != nil {
		return nil, err
	}
	mounts, err := mountsOf(resolved, x.host, x.cfg.StateDir)
	if err != nil {
		return nil, err
	}
	etc, err := x.writeFiles(t)
	if err != nil {
		return nil, err
	}
	secrets, err := x.makeFiles(t, node, user)
	if err != nil {
		return nil, err
	}
	if err := files.AddMountPoints(secrets, slices.Concat(etc, mounts)); err != nil {
		return nil, err
	}
	env, err := x.cfg.Files.Environment(t, node)
	if err != nil {
		return nil, err
	}
	if t, err = runconfig.WithVariables(t, slices.Concat(r.Links, env)); err != nil {
		return nil, err
	}
	in := specInputs{task: t, image: img, user: user, netns: netns, files: slices.Concat(etc, secrets), mounts: mounts}
	return x.assemble(ctx, in, resolved, func(ociSpec *specs.Spec) error {
		users.Apply(ociSpec, unmapped(resolved))
		if err := x.joinSandbox(ctx, t, users, ociSpec); err != nil {
			return err
		}
		return users.Check(ociSpec)
	})
}

// labels merges the image's, the spec's and muster's labels; later ones win. It drops labels that
// are too long for containerd, have an empty key, or could affect containerd's garbage collection.
func (x *Executor) labels(t *clusterpb.Task, img *images.Image) map[string]string {
	all := maps.Clone(img.Config.Labels)
	if all == nil {
		all = make(map[string]string)
	}
	maps.Copy(all, pod.Main(t.GetSpec()).GetLabels())
	maps.DeleteFunc(all, func(k, v string) bool {
		return k == "" || len(k)+len(v) > maxLabel || strings.HasPrefix(k, "containerd.io/")
	})
	stop := pod.Main(t.GetSpec()).GetStopSignal()
	if stop == "" {
		stop = img.Config.StopSignal
	}
	maps.Copy(all, map[string]string{
		taskLabel:       pod.TaskID(t.GetId()),
		serviceLabel:    t.GetServiceName(),
		nodeLabel:       x.cfg.NodeName,
		imageLabel:      pod.Main(t.GetSpec()).GetImage(),
		stopSignalLabel: stop,
		exposedLabel:    exposed(img.Config.ExposedPorts),
	})
	return all
}
