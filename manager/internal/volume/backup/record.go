package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/manager/internal/volume/repository"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// Prepare creates the backup key, and registers the data that is about to be backed up. It precedes each cluster
// backup, which can then restore that data.
func (s *Scheduler) Prepare(ctx context.Context) error {
	_, err := s.register(ctx)
	return err
}

// register brings the backup sets up to date, and returns an inventory whose scheduled and requested sources have series.
func (s *Scheduler) register(ctx context.Context, requested ...string) (*inventory, error) {
	for {
		inv := takeInventory(s.cfg.Store.State(), requested...)
		changes := inv.registrations(requested)
		if repository.Check(inv.st, destination(inv.st)) == nil && len(inv.st.Secrets().GetBackupKey()) == 0 {
			key := make([]byte, sha256.Size)
			rand.Read(key)
			changes = slices.Insert(changes, 0, state.CreateBackupKey(key))
		}
		if len(changes) == 0 {
			return inv, nil
		}
		for _, change := range changes { // together, they could exceed the size limit of a log entry
			if err := s.cfg.Store.Propose(ctx, change); err != nil && !errdefs.IsConflict(err) {
				return nil, err
			}
		}
	}
}

// registrations returns the changes that add series, update their owners, mark unused images, and delete the removed
// applications that no backup needs.
func (inv *inventory) registrations(requested []string) (changes []*raftpb.Change) {
	for _, name := range slices.Sorted(maps.Keys(inv.sources)) {
		old, _ := state.BackupSet(inv.st, name)
		old = cmp.Or(old, &clusterpb.BackupSet{Name: name})
		set := proto.CloneOf(old)
		for _, s := range inv.sources[name] {
			if s.scheduled() || s.series(inv.st) != nil || slices.Contains(requested, name) {
				putSeries(inv.st, set, s)
				inv.discardFutureAcceptances(set)
				inv.trackRetention(set, s)
			}
		}
		if len(set.GetSeries()) > len(old.GetSeries()) {
			compactSeries(inv.st, set)
		}
		if len(set.GetImages()) > 0 {
			markUnused(inv.st, set.GetImages())
		}
		if !proto.Equal(old, set) {
			changes = append(changes, state.PutBackupSet(set))
		}
	}
	return append(changes, discardRemovedApplications(inv.st)...)
}

func putSeries(st *state.State, set *clusterpb.BackupSet, s *source) {
	series := state.BackupSeriesOf(set, s.copy)
	if series == nil {
		series = &clusterpb.BackupSeries{
			Id:     lineage.SeriesID(repository.Digest(s.node.GetId(), s.copy.GetCreatedAt().AsTime().Format(time.RFC3339Nano)), st.Cluster().GetRecovery()),
			NodeId: s.node.GetId(), Hostname: s.copy.GetHostname(), CreatedAt: s.copy.GetCreatedAt(),
			AcceptedAt: lastAccepted(set).GetAcceptedAt(), // that series may be compacted
		}
		set.Series = append(set.Series, series)
	}
	record, _ := st.Volume(s.name)
	reported := volume.On(s.node, s.name)
	series.Labels, series.Standalone = cmp.Or(record.GetSpec(), reported.GetSpec()).GetLabels(), reported.GetStandalone()
}

// discardFutureAcceptances repairs the times that earlier releases took from a backup with a future date. On that date,
// they would release all held backups.
func (inv *inventory) discardFutureAcceptances(set *clusterpb.BackupSet) {
	for _, series := range set.GetSeries() {
		if retention.IsFuture(series.GetAcceptedAt().AsTime(), inv.now) {
			series.AcceptedAt = nil
		}
	}
}

// lastAccepted returns the series with the last acceptance of a drop, or nil.
func lastAccepted(set *clusterpb.BackupSet) (last *clusterpb.BackupSeries) {
	for _, series := range set.GetSeries() {
		if series.GetAcceptedAt().AsTime().After(last.GetAcceptedAt().AsTime()) {
			last = series
		}
	}
	return last
}

// compactSeries keeps one former series for each owner, the series with the last backup, and the series with the last
// backup to pass a test.
func compactSeries(st *state.State, set *clusterpb.BackupSet) {
	current, last, passed := currentSeries(st, set), lastBackup(set), lastPassed(set)
	var owners []*clusterpb.BackupSeries
	set.Series = slices.DeleteFunc(set.GetSeries(), func(series *clusterpb.BackupSeries) bool {
		if current[series.GetId()] || series == last || series == passed {
			return false
		}
		repeated := slices.ContainsFunc(owners, func(o *clusterpb.BackupSeries) bool {
			return o.GetStandalone() == series.GetStandalone() && maps.Equal(o.GetLabels(), series.GetLabels())
		})
		owners = append(owners, series)
		return repeated
	})
}

// currentSeries returns the IDs of the series whose copies are current, even if they are missing.
func currentSeries(st *state.State, set *clusterpb.BackupSet) map[string]bool {
	ids := make(map[string]bool)
	for _, c := range state.VolumeCopies(st, set.GetName()) {
		if series := state.BackupSeriesOf(set, c); series != nil {
			ids[series.GetId()] = true
		}
	}
	return ids
}

func markUnused(st *state.State, images map[string]uint64) {
	used := plan.NamedImages(st)
	for id, since := range images {
		images[id] = cmp.Or(since, st.Index)
		if used[id] {
			images[id] = 0
		}
	}
}

// update edits a set with the result of an operation that began in the given state.
func (s *Scheduler) update(ctx context.Context, began *state.State, name string, edit func(*clusterpb.BackupSet)) error {
	for ctx.Err() == nil { // a canceled operation has not failed
		old, ok := state.BackupSet(s.cfg.Store.State(), name)
		if !ok || old.GetLocation() != state.BackupLocation(began.Cluster()) {
			return nil
		}
		set := proto.CloneOf(old)
		edit(set)
		if err := s.cfg.Store.Propose(ctx, state.PutBackupSet(format.Strip(began.Cluster(), set))); !errdefs.IsConflict(err) {
			return err
		}
	}
	return context.Cause(ctx)
}

// attemptOn describes an attempt that has just ended.
func attemptOn(n *clusterpb.Node, err error) *clusterpb.BackupAttempt {
	return &clusterpb.BackupAttempt{At: timestamppb.Now(), Hostname: lifecycle.NodeName(n), Err: errtext.Brief(err), Failure: classify(err)}
}

func withAttempt(old *clusterpb.BackupStatus, a *clusterpb.BackupAttempt) *clusterpb.BackupStatus {
	if a.GetErr() == "" {
		return &clusterpb.BackupStatus{LastSuccess: a, LastFailure: old.GetLastFailure()}
	}
	return &clusterpb.BackupStatus{LastSuccess: old.GetLastSuccess(), LastFailure: a, Failures: old.GetFailures() + 1}
}

// recordBackup adds the outcome of a source's backup to its set.
func (inv *inventory) recordBackup(set *clusterpb.BackupSet, s *source, a *clusterpb.BackupAttempt) {
	series := state.BackupSeriesOf(set, s.copy)
	if series == nil {
		return
	}
	previous, smaller := series.GetStatus().GetLastSuccess(), mayDrop(set, s, a.GetSizeBytes(), a.GetFiles())
	series.Status = withAttempt(series.GetStatus(), a)
	if a.GetErr() != "" {
		return
	}
	if r := series.GetRetention(); r != nil && previous != nil {
		r.First = false
	}
	if previous.GetInterim() {
		set.ReplacedIds = append(set.ReplacedIds, previous.GetName())
	}
	set.RecipientsDigest = recipientsDigest(inv.st)
	// A cleanup also verifies that a directory is shared.
	_, _, isS3 := backup.S3Location(destination(inv.st).GetDestination())
	unusedImages := slices.ContainsFunc(slices.Collect(maps.Values(set.GetImages())), func(since uint64) bool { return since > 0 })
	set.CleanupDue = set.GetCleanupDue() || !isS3 || previous.GetInterim() || s.policy.GetRetention() != nil || unusedImages || smaller
}
