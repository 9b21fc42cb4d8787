package main

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	containerd "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	controlapi "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/snapshot"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/image/snapshotdir"
	"github.com/muster/muster/internal/treesync"
)

// syncCommits makes a containerd client sync each snapshot that it commits.
func syncCommits() containerd.Opt {
	return containerd.WithExtraDialOpts([]grpc.DialOption{grpc.WithChainUnaryInterceptor(snapshotdir.SyncBeforeCommit)})
}

// syncAfterBuild syncs the given files before a successful build returns.
func syncAfterBuild(paths ...string) grpc.ServerOption {
	return grpc.ChainUnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		resp, err := handle(ctx, request)
		if _, isBuild := request.(*controlapi.SolveRequest); isBuild && err == nil {
			err = treesync.Files(paths...)
		}
		return resp, err
	})
}

// syncingSnapshotter syncs active snapshots after use. BuildKit records build contexts, cache mounts and the results
// of steps for later builds, but commits their snapshots late or never.
type syncingSnapshotter struct{ snapshot.Snapshotter }

// Mounts implements snapshot.Snapshotter.
func (s syncingSnapshotter) Mounts(ctx context.Context, key string) (snapshot.Mountable, error) {
	inner, err := s.Snapshotter.Mounts(ctx, key)
	if err != nil || strings.HasPrefix(key, snapshots.UnpackKeyPrefix) { // an unpacked layer is committed immediately
		return inner, err
	}
	info, err := s.Stat(ctx, key)
	if err != nil || info.Kind != snapshots.KindActive {
		return inner, err
	}
	return &syncingMountable{Mountable: inner}, nil
}

// syncingMountable syncs a snapshot when its last user releases it. Steps can share a cache mount, and none of them
// may change the tree during the sync.
type syncingMountable struct {
	snapshot.Mountable

	mu    sync.Mutex
	users int
	// since is when the first of the current users mounted the snapshot.
	since time.Time
}

// Mount implements snapshot.Mountable.
func (m *syncingMountable) Mount() ([]mount.Mount, func() error, error) {
	mounts, release, err := m.Mountable.Mount()
	if err != nil {
		return nil, nil, err
	}
	dir, err := snapshotdir.Top(mounts)
	if err != nil {
		return nil, nil, errors.Join(err, release())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.users == 0 {
		m.since = time.Now()
	}
	m.users++
	return mounts, sync.OnceValue(func() error {
		err := m.leave(dir)
		return errors.Join(err, release())
	}), nil
}

func (m *syncingMountable) leave(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.users--
	if m.users > 0 {
		return nil
	}
	return snapshotdir.Sync(dir, m.since)
}
