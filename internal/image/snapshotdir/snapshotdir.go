// Package snapshotdir finds the directory of a containerd snapshot and makes it durable. containerd syncs the record
// of a snapshot, but not its files.
package snapshotdir

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	snapshotsapi "github.com/containerd/containerd/api/services/snapshots/v1"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/treesync"
)

// Top returns the directory of the topmost layer in a snapshot's mounts. For a view, this is the layer of its parent.
func Top(mounts []mount.Mount) (string, error) {
	for _, m := range mounts {
		if m.Type == "bind" {
			return m.Source, nil
		}
		for _, prefix := range []string{"upperdir=", "lowerdir="} {
			for _, option := range m.Options {
				if dirs, ok := strings.CutPrefix(option, prefix); ok {
					top, _, _ := strings.Cut(dirs, ":")
					return top, nil
				}
			}
		}
	}
	return "", fmt.Errorf("the snapshot is neither an overlay nor a bind mount: %w", errdefs.ErrNotImplemented)
}

// Sync makes the changes to a layer's directory since the given time durable. The zero time selects all files.
func Sync(dir string, since time.Time) error {
	if err := treesync.ChangedSince(dir, since); err != nil {
		return fmt.Errorf("write a layer to disk: %w", err)
	}
	// The layer is in snapshots/ID/fs, and the last two names are as new as the snapshot.
	parent := filepath.Dir(dir)
	return treesync.Files(parent, filepath.Dir(parent))
}

// SyncBeforeCommit is an interceptor for a connection to containerd. It syncs each snapshot before containerd records
// it as complete, whichever library has filled it.
func SyncBeforeCommit(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	if commit, ok := req.(*snapshotsapi.CommitSnapshotRequest); ok {
		active, err := snapshotsapi.NewSnapshotsClient(cc).Mounts(ctx, &snapshotsapi.MountsRequest{Snapshotter: commit.GetSnapshotter(), Key: commit.GetKey()})
		if err != nil {
			return err
		}
		dir, err := Top(mount.FromProto(active.GetMounts()))
		if err != nil {
			return err
		}
		if err := Sync(dir, time.Time{}); err != nil {
			return err
		}
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}
