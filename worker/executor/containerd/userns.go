package containerd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor/userns"
)

// remapIDs is the capability of a snapshotter that can idmap layers.
const remapIDs = "remap-ids"

// attach creates the network namespace that a task's containers share. It returns "" if they are not on any cluster
// network. Call userNamespace first, because a task's user namespace must own its network namespace.
func (x *Executor) attach(ctx context.Context, t *clusterpb.Task) (netns string, err error) {
	if network.Instead(t.GetSpec()) != "" {
		return "", nil
	}
	if netns, err = x.cfg.Network.Attach(ctx, pod.TaskID(t.GetId()), t.GetAttachments()); err != nil {
		return "", fmt.Errorf("attach network: %w", err)
	}
	return netns, nil
}

// userNamespace creates the user namespace that a task's containers share. It returns nil if they use the host's.
func (x *Executor) userNamespace(ctx context.Context, t *clusterpb.Task) (*userns.Namespace, error) {
	if !t.GetSpec().GetUserns() {
		return nil, nil //nolint:nilnil // nil is the host's namespace
	}
	if x.host.nested {
		return nil, fmt.Errorf("the service requests a user namespace, but this node is an unprivileged container, which cannot idmap images: %w", errdefs.ErrInvalidArgument)
	}
	taskID := pod.TaskID(t.GetId())
	var can []string
	err := withRetry(ctx, func() (err error) {
		can, err = x.cfg.Client.GetSnapshotterCapabilities(ctx, x.cfg.Snapshotter)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("query snapshotter capabilities: %w", err)
	}
	if !slices.Contains(can, remapIDs) {
		return nil, fmt.Errorf("the service requests a user namespace, but this node cannot idmap images: use Linux 5.19 or later: %w", errdefs.ErrInvalidArgument)
	}
	return x.ranges.Ensure(x.taskDir(taskID), func(netns string) error {
		if s := x.sandboxOf(taskID); pod.IsKubernetes(t.GetSpec()) {
			if err := s.pinIPC(filepath.Join(filepath.Dir(netns), "ipc")); err != nil {
				return err
			}
		}
		if network.Instead(t.GetSpec()) != "" {
			return nil
		}
		return x.cfg.Network.Adopt(taskID, netns)
	})
}

// unmapped returns the paths of the mounts that are not idmapped in a user namespace. The init binary needs
// no mapping, because any user may run it. Image mounts are overlays, which the kernel cannot idmap.
func unmapped(mounts []resolvedMount) []string {
	paths := []string{initPath}
	for _, m := range mounts {
		if m.GetImage() != nil {
			paths = append(paths, spec.MountPath(m.Mount))
		}
	}
	return paths
}
