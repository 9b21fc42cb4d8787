package images

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
)

// WritableLayers returns the size in bytes of each container's writable layer, by container ID.
func WritableLayers(ctx context.Context, s *Store) (map[string]int64, error) {
	ctx = s.inNamespace(ctx)
	containers, err := s.cfg.Client.ContainerService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	sizes := make(map[string]int64, len(containers))
	for _, c := range containers {
		used, err := s.cfg.Client.SnapshotService(c.Snapshotter).Usage(ctx, c.SnapshotKey)
		if errdefs.IsNotFound(err) {
			continue // removed meanwhile
		}
		if err != nil {
			return nil, fmt.Errorf("measure container %s: %w", c.ID, err)
		}
		sizes[c.ID] = used.Size
	}
	return sizes, nil
}
