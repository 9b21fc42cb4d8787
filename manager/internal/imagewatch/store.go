package imagewatch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// snapshotTimeout limits the snapshots of one write. It exceeds the longest pause that a volume may allow.
	snapshotTimeout = 2 * time.Hour
	// rollbackTimeout is how long a rollback waits for its snapshots.
	rollbackTimeout = time.Minute
)

// WithSnapshots returns a store that takes the snapshots that a change needs, whichever request makes the change.
func (w *Watcher) WithSnapshots(store service.Store) service.Store {
	return snapshotStore{Store: store, watcher: w}
}

type snapshotStore struct {
	service.Store

	watcher *Watcher
}

// ProposeRequest implements [service.Store].
func (s snapshotStore) ProposeRequest(ctx context.Context, r state.Request, changes ...*raftpb.Change) (objectID string, err error) {
	err = s.watcher.afterSnapshots(ctx, changes, func() (err error) {
		objectID, err = s.Store.ProposeRequest(ctx, r, changes...)
		return err
	})
	return objectID, err
}

// propose writes a command of the leader's own.
func (w *Watcher) propose(ctx context.Context, changes ...*raftpb.Change) error {
	return w.afterSnapshots(ctx, changes, func() error { return w.cfg.Store.Propose(ctx, changes...) })
}

// afterSnapshots takes the snapshots that changes need, names them in the changes, and calls write. If the changes are
// not written, it removes the snapshots, which would otherwise displace those of earlier versions.
func (w *Watcher) afterSnapshots(ctx context.Context, changes []*raftpb.Change, write func() error) error {
	puts, isRollback := protectedPuts(w.cfg.Store.State(), changes)
	if len(puts) == 0 {
		return write()
	}
	timeout := snapshotTimeout
	if isRollback {
		timeout = rollbackTimeout
	}
	if deadline, ok := ctx.Deadline(); ok { // the caller must get the outcome
		timeout = min(timeout, time.Until(deadline)*3/4)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var taken []snapshot
	unlock, err := w.runner.Acquire(limited, w.snapshotSlots, "snapshots of "+cmp.Or(stack.Of(puts[0].GetSpec()), puts[0].GetId()))
	if err == nil {
		defer unlock()
		// Another write may have held the lock. If it has won, this one needs no snapshots to get its conflict.
		puts, _ = protectedPuts(w.cfg.Store.State(), changes)
		taken, err = w.takeAll(limited, puts)
	}
	switch {
	case err != nil && isRollback:
		w.cfg.Log.WarnContext(ctx, "rolling back without a snapshot", "err", err)
	case err != nil:
		w.discard(ctx, taken)
		return err
	}
	err = write()
	if isUnknown := errdefs.IsUnavailable(err) || ctx.Err() != nil; err != nil && !isUnknown {
		w.discard(ctx, taken)
	}
	return err
}

// protectedPuts returns the writes of services that need a snapshot, and whether all of them return to an earlier spec.
// It omits those that the state would reject.
func protectedPuts(st *state.State, changes []*raftpb.Change) (puts []*raftpb.PutService, isRollback bool) {
	isRollback = true
	for _, change := range changes {
		candidates := slices.DeleteFunc(append([]*raftpb.PutService{change.GetPutService()}, change.GetChangeStack().GetServices()...),
			func(put *raftpb.PutService) bool { return !release.MayNeedSnapshot(st, put) })
		if len(candidates) == 0 {
			continue
		}
		after, err := raftstore.DryRun(st, change)
		if err != nil {
			continue
		}
		for _, put := range candidates {
			if release.NeedsSnapshot(st, after, put) {
				puts = append(puts, put)
				isRollback = isRollback && release.IsReturn(after, put)
			}
		}
	}
	return puts, isRollback
}

// takeAll takes the snapshots of the puts, and returns the new ones, also after an error. Services that write to the same
// volumes share one snapshot.
func (w *Watcher) takeAll(ctx context.Context, puts []*raftpb.PutService) (taken []snapshot, _ error) {
	st, now := w.cfg.Store.State(), time.Now()
	captured := make(map[string]map[string][]string) // by the snapshot's name, and then by node
	for _, put := range puts {
		byNode := release.Volumes(st, put.GetSpec())
		if len(byNode) == 0 {
			continue
		}
		name := sameVolumes(captured, byNode)
		if name == "" {
			name = snapshotPrefix(put.GetSpec()) + now.UTC().Format("20060102-150405")
			own, err := w.take(ctx, put, name, byNode)
			taken = append(taken, own...)
			if err != nil {
				return taken, withOverride(err, put)
			}
			captured[name] = byNode
		}
		put.Snapshot = name
	}
	return taken, nil
}

// sameVolumes returns the name of the snapshot that has exactly the given volumes, or "".
func sameVolumes(captured map[string]map[string][]string, byNode map[string][]string) string {
	for name, other := range captured {
		if maps.EqualFunc(other, byNode, slices.Equal) {
			return name
		}
	}
	return ""
}

// withOverride adds the way to deploy without a snapshot to an error. An image update has none.
func withOverride(err error, put *raftpb.PutService) error {
	setting := "turn off its image updates"
	if len(put.GetSpec().GetJob().GetSnapshotBefore()) > 0 {
		setting = "remove its snapshot_before"
	}
	if isImageUpdate(put) {
		return errtext.Preconditionf("%v", err)
	}
	return errtext.Preconditionf("%v; to change service %s without a snapshot, %s in the same change", err, put.GetSpec().GetName(), setting)
}

func isImageUpdate(put *raftpb.PutService) bool { return len(put.GetReplacedImages()) > 0 }

func snapshotPrefix(s *clusterpb.ServiceSpec) string {
	if spec.IsJob(s) {
		return "before-job." + s.GetName() + "."
	}
	return "image-update." + s.GetName() + "."
}
