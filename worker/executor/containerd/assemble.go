package containerd

import (
	"context"
	"fmt"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/proto/pod"
)

// assemble builds the OCI spec of a task's container or a standalone container, and creates its mount points. It adds
// the node's settings to the inputs. adjust applies the caller's own settings, which must not affect CDI devices.
func (x *Executor) assemble(ctx context.Context, in specInputs, resolved []resolvedMount, adjust func(*specs.Spec) error) (*specs.Spec, error) {
	in.host = x.host
	in.cgroup = x.nextParent(in.task.GetId())
	in.init = x.cfg.Init
	ociSpec, err := in.spec(ctx)
	if err != nil {
		return nil, err
	}
	if err := createMountPoints(x.cfg.Volumes, resolved, ociSpec.Mounts); err != nil {
		return nil, err
	}
	if err := adjust(ociSpec); err != nil {
		return nil, err
	}
	// The owner of a standalone container got a warning from CheckLimits.
	if needed := x.host.Missing.Drop(ociSpec.Linux.Resources); len(needed) > 0 && !x.cfg.Standalone {
		return nil, fmt.Errorf("%s. %s, or remove the limit: %w", needed[0].Problem(), needed[0].Remedy(), errdefs.ErrInvalidArgument)
	}
	if err := x.cfg.Devices.Inject(ctx, ociSpec, in.task); err != nil {
		return nil, err
	}
	ownProfile := ociSpec.Linux.Seccomp != nil && pod.Main(in.task.GetSpec()).GetSeccomp() != ""
	x.cfg.Crun.Adapt(ociSpec, ownProfile || len(in.annotations) > 0)
	return ociSpec, nil
}

// createRecord stores a container in containerd with its OCI spec and root file system, unless it exists.
func (x *Executor) createRecord(ctx context.Context, record containers.Container, ociSpec *specs.Spec) (err error) {
	if record.Spec, err = typeurl.MarshalAny(ociSpec); err != nil {
		return fmt.Errorf("encode OCI spec: %w", err)
	}
	record.Runtime.Name = runtimeName
	record.Snapshotter = x.cfg.Snapshotter
	record.SnapshotKey = rootKey(record.ID)
	err = withRetry(ctx, func() error {
		_, err := x.containers().Create(ctx, record)
		return err
	})
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return fmt.Errorf("create container: %w", err)
	}
	return nil
}
