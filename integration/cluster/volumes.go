package cluster

import (
	"context"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/anonymous"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/volumes"
)

// VolumeDir returns the path of a volume's contents on the node. Volumes are real directories.
func VolumeDir(n *Node, name string) string { return filepath.Join(n.dir, "volumes", name, "_data") }

// SetDiskDelay sets how long the node takes to write a copy of a volume to disk.
func SetDiskDelay(n *Node, d time.Duration) { n.diskDelay.Store(int64(d)) }

// RecordContainer makes a node's volume store assume that a standalone container is running.
func RecordContainer(n *Node, c *clusterpb.Task) { n.volumeStore.Load().Users.ResumeContainer(c) }

// SetFreezer gives a node's daemon a freezer. Call it before the node's first capture.
func SetFreezer(n *Node, f volumes.Freezer) { n.volumeStore.Load().Freezer = f }

// SetDiskReserve sets the free space that a node's copies of volumes must leave. Call it while the node copies none.
func SetDiskReserve(n *Node, bytes int64) { n.volumeStore.Load().DiskReserve = bytes }

// mountVolumes acquires the volumes of a single-container task.
func mountVolumes(ctx context.Context, s *volumes.Store, t *clusterpb.Task, hostname string) error {
	t, err := spec.Expand(t, template.Node{Hostname: hostname})
	if err != nil {
		return err
	}
	mounts := anonymous.Mounts(pod.Main(t.GetSpec()), t.GetImages())
	for i, m := range mounts {
		if v := m.GetVolume(); v != nil {
			acquire := s.Volume
			if m.GetReadOnly() {
				acquire = s.ReadOnlyVolume
			}
			if _, err := acquire(ctx, t.GetId(), i, &clusterpb.VolumeMount{Volume: v.GetVolume()}); err != nil {
				return err
			}
		}
	}
	return s.Users.TrackAnonymous(t, mounts, nil)
}

// volumeKernel is a volumes.Kernel that mounts and limits nothing.
type volumeKernel struct {
	of   *Node
	dead <-chan struct{}
}

func (volumeKernel) Mount(context.Context, map[string]string, string) error { return nil }

func (volumeKernel) Limit(string, int64) error { return nil }

func (k volumeKernel) Sync(string) error {
	select {
	case <-k.dead:
		return errdefs.ErrUnavailable
	case <-time.After(time.Duration(k.of.diskDelay.Load())):
		return k.of.Faults.checkDisk()
	}
}
