package devices

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/device"
)

// Inject gives a container the devices that its task has reserved and the CDI devices that the container requests by
// name. It also adds the variables, mounts and hooks from the devices' CDI specs. All other parts of s must already be
// set. Errors are errdefs.ErrInvalidArgument and mean that a device is missing on the node.
func (c Catalog) Inject(ctx context.Context, s *specs.Spec, t *clusterpb.Task) error {
	described := slices.DeleteFunc(device.Named(t.GetSpec()), device.IsPath)
	for _, name := range device.Reserved(t) {
		if device.IsCDI(name) {
			described = append(described, name)
		} else if err := injectPath(ctx, s, name); err != nil {
			return fmt.Errorf("reserved device %s: %w: %w", name, err, errdefs.ErrInvalidArgument)
		}
	}
	if len(described) == 0 {
		return nil
	}
	if _, err := c.read().InjectDevices(s, described...); err != nil {
		return fmt.Errorf("%w (this node's CDI specs are in %s): %w", err, strings.Join(c.Dirs, ", "), errdefs.ErrInvalidArgument)
	}
	return nil
}

func injectPath(ctx context.Context, s *specs.Spec, path string) error {
	source, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	return oci.WithDevices(source, path, "rwm")(ctx, nil, nil, s)
}
