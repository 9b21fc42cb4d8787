package volumes

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/muster/muster/internal/volume/held"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// failOver does the node's part in the current phase of a failover. The source takes part only in Stopping.
func (t *transfer) failOver(ctx context.Context) error {
	s, phase := t.agent.store, t.volume.GetMove().GetPhase()
	isTarget := t.volume.GetMove().GetTarget() == t.agent.nodeID
	if err := s.Grants.CheckWaiver(t.volume); err != nil && isTarget && phase <= volume.Stopping {
		return err
	}
	switch kind := movekind.Of(t.volume.GetMove()); {
	case phase == volume.Copying && kind == movekind.Drain:
		return t.syncGroup(ctx) // this shortens the last round, and tests it while the tasks still run
	case phase == volume.Copying && kind == movekind.Shutdown:
		return t.reachSource(ctx)
	case phase == volume.Stopping:
		return t.awaitWriters(ctx, isTarget)
	case phase == volume.Syncing:
		return t.syncGroup(ctx)
	}
	return t.useStandby(ctx)
}

// awaitWriters waits until nothing that the node is responsible for can write. Store.Order has evicted the containers.
func (t *transfer) awaitWriters(ctx context.Context, isTarget bool) error {
	s, name := t.agent.store, t.volume.GetId()
	if isTarget {
		if err := t.reachSource(ctx); err != nil {
			return err
		}
	}
	mayWrite := func() bool {
		if isTarget {
			return s.Grants.Remaining(t.volume) > 0
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		return movekind.RulesOf(t.volume.GetMove()).Planned() && s.hasWriter(name)
	}
	for len(s.Users.containersOf(name)) > 0 || mayWrite() {
		if !wait.Sleep(ctx, releasePeriod) {
			return ctx.Err()
		}
	}
	return nil
}

// useStandby builds the volume from its standby, and installs it in Switching.
func (t *transfer) useStandby(ctx context.Context) error {
	s, name, phase := t.agent.store, t.volume.GetId(), t.volume.GetMove().GetPhase()
	unlock, err := s.lock(ctx, []string{name}, forReplica)
	if err != nil {
		return err
	}
	defer unlock()
	_, saved := t.agent.standbys.Last(name)
	if saved.Round == nil {
		if phase == volume.Switching && exists(s.named(name).installedFile()) && s.recordedCopy(t.volume) == nil {
			return syncPath(s.dir) // an earlier try activated it
		}
		return errors.New("its standby is gone")
	}
	if err := t.checkOutStandby(ctx, saved.Version); err != nil || phase < volume.Switching {
		return err
	}
	return t.activateStandby(ctx)
}

// checkOutStandby builds the volume under a hidden name, so that a damaged standby is found before any task stops.
func (t *transfer) checkOutStandby(ctx context.Context, version string) error {
	if exists(string(t.dir)) {
		return nil
	}
	s := t.agent.store
	replica := s.replica(t.agent.standbys.Path(t.volume.GetId()))
	if err := replica.Commit(version); err != nil {
		return err
	}
	return t.stage(nil, func(next directory) error { return s.checkout(ctx, replica, next) }) // the data already has its disk space
}

// activateStandby installs the volume. The same atomic step keeps an older copy as a snapshot, and discards the replica,
// which shares its files with the volume. The replica goes last, so that a lost journal leaves one of the two in place.
func (t *transfer) activateStandby(ctx context.Context) error {
	s, name := t.agent.store, t.volume.GetId()
	renames, err := t.retireOlderCopy()
	if err != nil {
		return err
	}
	discard := swap.Rename{From: t.agent.standbys.Path(name), To: filepath.Join(s.dir, goneDir+rand.Text())}
	request := swap.Request{MoveID: t.volume.GetMove().GetId(), Replace: renames != nil, First: renames, Last: []swap.Rename{discard}}
	err = s.install(ctx, request, map[string]directory{name: t.dir})
	go s.sweep()
	return err
}

// retireOlderCopy returns the rename that turns the node's own copy of the volume into a snapshot, if there is a copy.
// It discards a redundant copy, because each reboot would otherwise leave a snapshot.
func (t *transfer) retireOlderCopy() ([]swap.Rename, error) {
	s, name, m := t.agent.store, t.volume.GetId(), t.volume.GetMove()
	if !exists(string(s.named(name))) {
		return nil, nil
	}
	if s.recordedCopy(t.volume).GetRedundant() {
		return []swap.Rename{{From: string(s.named(name)), To: filepath.Join(s.dir, goneDir+rand.Text())}}, nil
	}
	record := &nodepb.VolumeSnapshot{Name: held.SupersededName(m.GetId()), Volume: name, CreatedAt: m.GetStartedAt()}
	record.Group = slices.Sorted(maps.Keys(t.members))
	_ = filepath.Walk(s.named(name).data(), func(_ string, info fs.FileInfo, _ error) error {
		if info != nil && info.Mode().IsRegular() {
			record.SizeBytes += info.Size()
		}
		return nil
	})
	// A snapshot is usable without its record, which may exceed the copy's size limit.
	_ = s.recordSnapshot(s.named(name), record)
	if err := os.MkdirAll(s.captureDir(name, forSnapshot), 0o700); err != nil {
		return nil, err
	}
	return []swap.Rename{{From: string(s.named(name)), To: string(s.snapshotDir(name, m.GetId()))}}, s.Kernel.Sync(s.dir)
}

// recordedCopy returns the entry of a volume's record that describes the node's copy, or nil.
func (s *Store) recordedCopy(v *clusterpb.Volume) *clusterpb.VolumeCopy {
	for _, c := range v.GetCopies() {
		if volume.IsCopy(s.named(v.GetId()).report(), c) {
			return c
		}
	}
	return nil
}
