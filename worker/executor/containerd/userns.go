package containerd

import (
	"context"
	"fmt"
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

// namespacesOf creates the namespaces that a task's containers share. The result "users" is nil if the containers use
// the host's user namespace. netns is "" if the containers are not on any cluster network.
func namespacesOf(ctx context.Context, x *Executor, t *clusterpb.Task) (users *userns.Namespace, netns string, err error) {
	id, attached := pod.TaskID(t.GetId()), network.Instead(t.GetSpec()) == ""
	if t.GetSpec().GetUserns() {
		if users, err = userNamespace(ctx, x, id, attached); err != nil {
			return nil, "", err
		}
	}
	if attached {
		if netns, err = x.cfg.Network.Attach(ctx, id, t.GetAttachments()); err != nil {
			return nil, "", fmt.Errorf("attach network: %w", err)
		}
	}
	return users, netns, nil
}

func userNamespace(ctx context.Context, x *Executor, taskID string, attached bool) (*userns.Namespace, error) {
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
		if !attached {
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
