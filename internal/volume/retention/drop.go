package retention

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/go-units"

	"github.com/muster/muster/internal/volume/mark"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// peakLifetime is how long the largest backup is kept during a decline that is not a drop yet.
const peakLifetime = 30 * 24 * time.Hour

// newCopyPeriod is how long a new copy's backups are compared with those of its predecessor.
const newCopyPeriod = 7 * 24 * time.Hour

// maxSkew is how far a node's clock may be ahead before its backups have a future date.
const maxSkew = 5 * time.Minute

// IsFuture reports whether a time comes from a wrong clock. The position of such a backup among the others is unknown.
func IsFuture(at, now time.Time) bool { return !now.IsZero() && at.Sub(now) > maxSkew }

// A measure is one way to compare the sizes of backups.
type measure struct {
	of func(*nodepb.RepositoryBackup) int64
	// A drop divides the value by more than factor, and lowers it by at least floor.
	factor, floor int64
	// zeroIsDrop makes the value 0 a drop from any other value.
	zeroIsDrop bool
}

// measures is more tolerant of a lower file count, because storage engines merge their files. A small volume, such as
// one with a SQLite database, must lose nearly everything.
func measures() []measure {
	return []measure{
		{of: (*nodepb.RepositoryBackup).GetSizeBytes, factor: 2, floor: 1 << 20, zeroIsDrop: true},
		{of: (*nodepb.RepositoryBackup).GetSizeBytes, factor: 10, floor: 64 << 10},
		{of: (*nodepb.RepositoryBackup).GetFiles, factor: 4, floor: 20},
	}
}

func (m measure) drops(from, to *nodepb.RepositoryBackup) bool {
	was, is := m.of(from), m.of(to)
	return is*m.factor < was && (was-is >= m.floor || is == 0 && m.zeroIsDrop)
}

// declines reports whether a backup is more than a tenth smaller than one that is large enough to drop.
func (m measure) declines(from, to *nodepb.RepositoryBackup) bool {
	return m.of(from) >= m.floor && m.of(to) < m.of(from)-m.of(from)/10
}

// A Drop is a backup that is empty, or far smaller than the largest one since the last drop or acceptance.
type Drop struct {
	// Before is the backup to restore if data was lost, and After is the smaller one.
	Before, After *nodepb.RepositoryBackup
	// held has the largest backup, the last one before the drop, and the evidence of a former copy's drop.
	held []*nodepb.RepositoryBackup
}

// Drop returns the copy's largest drop that no user has accepted, or nil.
func (h History) Drop() *clusterpb.BackupDrop {
	drops, _ := h.scan()
	if len(drops) == 0 {
		return nil
	}
	return largestDrop(drops).record()
}

func (d Drop) record() *clusterpb.BackupDrop {
	describe := func(b *nodepb.RepositoryBackup) *clusterpb.BackupAttempt {
		return &clusterpb.BackupAttempt{At: b.GetAt(), Name: b.GetId(), SizeBytes: b.GetSizeBytes(), Files: b.GetFiles()}
	}
	return &clusterpb.BackupDrop{Before: describe(d.Before), After: describe(d.After)}
}

// IsFarSmaller reports whether the step from one backup to another is a drop.
func IsFarSmaller(from, to *nodepb.RepositoryBackup) bool {
	return slices.ContainsFunc(measures(), func(m measure) bool { return m.drops(from, to) })
}

// DropAcrossCopies returns a drop if all backups of a new copy are far smaller than the last one of its predecessor, or
// nil. createdAt has the known creation times of the copies, by series. Such a drop holds nothing, because the
// predecessor's backups do not expire.
func (h History) DropAcrossCopies(createdAt map[string]time.Time) *clusterpb.BackupDrop {
	var before, previous *nodepb.RepositoryBackup
	var since time.Time
	for _, b := range h.sequence() {
		if previous == nil || b.GetSeries() != previous.GetSeries() {
			before, since = cmp.Or(before, previous), cmp.Or(createdAt[b.GetSeries()], timeOf(b))
		}
		isRestored := mark.Find(b, mark.Restored) != nil && b.GetSizeBytes() > 0
		if isRestored || !IsFarSmaller(before, b) || timeOf(b).Sub(since) > newCopyPeriod {
			before = nil
		}
		previous = b
	}
	if before == nil {
		return nil
	}
	return Drop{Before: before, After: previous}.record()
}

// Describe returns a sentence about a drop, without a subject: "backup 1a2b3c4d has 0B in 0 files, but …".
func Describe(d *clusterpb.BackupDrop) string {
	size := func(a *clusterpb.BackupAttempt) string {
		files := fmt.Sprint(a.GetFiles(), " files")
		if a.GetFiles() == 1 {
			files = "1 file"
		}
		return units.HumanSizeWithPrecision(float64(a.GetSizeBytes()), 3) + " in " + files
	}
	return fmt.Sprintf("backup %.8s has %s, but backup %.8s of %s has %s",
		d.GetAfter().GetName(), size(d.GetAfter()), d.GetBefore().GetName(), d.GetBefore().GetAt().AsTime().Format(time.RFC3339), size(d.GetBefore()))
}

// largestDrop prefers the earlier of two drops from the same size.
func largestDrop(drops []Drop) Drop {
	return slices.MaxFunc(drops, func(a, b Drop) int { return cmp.Compare(a.Before.GetSizeBytes(), b.Before.GetSizeBytes()) })
}

// handOver returns the backup that the next copy is compared with, and all backups that the drops depend on.
func handOver(drops []Drop) (from *nodepb.RepositoryBackup, evidence []*nodepb.RepositoryBackup) {
	for _, d := range drops {
		evidence = append(append(evidence, d.held...), d.After)
	}
	if len(drops) > 0 {
		from = largestDrop(drops).Before
	}
	return from, evidence
}

// Newest returns the copy's newest backup without a future date, or nil.
func (h History) Newest() *nodepb.RepositoryBackup {
	for _, b := range slices.Backward(h.Backups) {
		if b.GetSeries() == h.Series && !IsFuture(timeOf(b), h.Now) {
			return b
		}
	}
	return nil
}

// acceptedAt returns the latest acceptance in the state or in the repository. One with a future date would also accept
// the drops that have yet to happen, and is ignored. So is another copy's acceptance after this copy's first backup.
func (h History) acceptedAt(first time.Time) time.Time {
	times := []time.Time{{}, h.AcceptedAt}
	for _, b := range h.Backups {
		if at := mark.Find(b, mark.Accepted).GetAt().AsTime(); b.GetSeries() == h.Series || at.Before(first) {
			times = append(times, at)
		}
	}
	times = slices.DeleteFunc(times, func(at time.Time) bool { return IsFuture(at, h.Now) })
	return slices.MaxFunc(times, time.Time.Compare)
}

// sequence returns the backups of the copy, after those of its predecessors. It omits those before the accepted one,
// and those with a future date.
func (h History) sequence() []*nodepb.RepositoryBackup {
	own := func(b *nodepb.RepositoryBackup) bool { return b.GetSeries() == h.Series }
	first := slices.IndexFunc(h.Backups, own)
	if first < 0 || h.AllowShrink && !h.ShrinkWaits {
		return nil
	}
	acceptedAt := h.acceptedAt(timeOf(h.Backups[first]))
	return where(slices.Concat(h.Backups[:first], where(h.Backups[first:], own)), func(b *nodepb.RepositoryBackup) bool {
		return !timeOf(b).Before(acceptedAt) && !IsFuture(timeOf(b), h.Now)
	})
}

// scan returns the copy's drops, and the backups that a continued decline would hold.
func (h History) scan() (drops []Drop, largest []*nodepb.RepositoryBackup) {
	var (
		previous  *nodepb.RepositoryBackup
		inherited []*nodepb.RepositoryBackup
	)
	all := measures()
	peaks := make([]*nodepb.RepositoryBackup, len(all))
	restart := func(from *nodepb.RepositoryBackup) {
		previous, peaks = from, slices.Repeat([]*nodepb.RepositoryBackup{from}, len(all))
	}
	for _, b := range h.sequence() {
		// A new copy may have any size, unless its predecessor had a drop: a user may restore the small backup.
		if b.GetSeries() != previous.GetSeries() {
			var from *nodepb.RepositoryBackup
			from, inherited = handOver(drops)
			restart(from)
			drops = nil
		}
		d := Drop{After: b, held: slices.Clip(inherited)}
		for i, m := range all {
			switch peak := peaks[i]; {
			case m.of(b) >= m.of(peak):
				peaks[i] = b
			case m.drops(peak, b) && m.declines(peak, previous):
				d.Before, d.held = peak, append(d.held, peak, previous)
			case m.drops(peak, b):
				d.Before, d.held = cmp.Or(d.Before, previous), append(d.held, peak, previous)
			}
		}
		if previous = b; d.Before != nil {
			drops, inherited = append(drops, d), nil
			restart(b)
		}
	}
	for i, m := range all {
		if m.declines(peaks[i], previous) && timeOf(previous).Sub(timeOf(peaks[i])) <= peakLifetime {
			largest = append(largest, peaks[i])
		}
	}
	return drops, largest
}
