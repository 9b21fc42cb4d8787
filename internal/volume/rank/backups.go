package rank

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/internal/volume/retention"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Capture has the backups that were taken at one instant, by volume name.
type Capture map[string]*nodepb.RepositoryBackup

// captureOf returns the capture of a volume's backup b. If a listed volume lacks its part, it returns that volume's name.
func captureOf(repositories map[string]Repository, name string, b *nodepb.RepositoryBackup) (c Capture, lacking string) {
	c = Capture{name: b}
	for _, member := range b.GetGroup() {
		r, listed := repositories[member]
		if !listed || member == name {
			continue
		}
		all := slices.Concat(r.Backups, r.Others)
		i := slices.IndexFunc(all, func(other *nodepb.RepositoryBackup) bool { return other.GetCaptureId() == b.GetCaptureId() })
		if i < 0 {
			return nil, member
		}
		c[member] = all[i]
	}
	return c, ""
}

// NewestCapture returns the preferred complete capture that includes a volume, whether or not it is doubtful. If there
// is none, lacking names a volume whose part is missing, unless there are no backups.
func NewestCapture(repositories map[string]Repository, name string) (c Capture, lacking string) {
	for _, b := range slices.Backward(repositories[name].Backups) {
		if c, lacking = captureOf(repositories, name, b); c != nil {
			break
		}
	}
	return c, lacking
}

// IsEmpty reports whether a backup has no files. Those of early releases have no file count.
func IsEmpty(b *nodepb.RepositoryBackup) bool { return b.GetSizeBytes() == 0 && b.GetFiles() == 0 }

// Predates reports whether a backup from a time belongs to a removed volume whose name v has taken. A recovery does not
// use such a backup. status has the results of v's own backups.
func Predates(at time.Time, v *clusterpb.Volume, status *clusterpb.BackupStatus) bool {
	return status.GetLastSuccess() == nil && at.Before(v.GetCreatedAt().AsTime())
}

// assessor derives the doubts.
type assessor struct {
	Input

	newest Capture
	// droppedAfter has the time of the backup before the drop, for each volume of the newest capture that has a drop.
	droppedAfter map[string]time.Time
}

func newAssessor(in Input) assessor {
	a := assessor{Input: in, droppedAfter: make(map[string]time.Time)}
	a.newest, _ = NewestCapture(in.Repositories, in.Name)
	for name, b := range a.newest {
		r := in.Repositories[name]
		h := retention.History{Backups: r.Backups, Series: b.GetSeries(), AllowShrink: r.AllowShrink, Now: in.Now}
		drop := r.Drop
		if !r.Partial {
			drop = h.Drop()
		}
		if drop = cmp.Or(drop, h.DropAcrossCopies(r.CreatedAt)); drop != nil && !r.AllowShrink {
			a.droppedAfter[name] = drop.GetBefore().GetAt().AsTime()
		}
	}
	return a
}

func copyOf(b *nodepb.RepositoryBackup, doubt Doubt) Copy {
	return Copy{
		Kind: Backup, ID: b.GetId(), Label: cmp.Or(b.GetName(), fmt.Sprintf("%.8s", b.GetId())), Series: b.GetSeries(),
		At: b.GetAt().AsTime(), SizeBytes: b.GetSizeBytes(), diskBytes: b.GetDiskBytes(), Group: b.GetGroup(), Doubt: doubt,
		Passed: mark.Find(b, mark.Passed, mark.Held) != nil && mark.Find(b, mark.Failed) == nil, Empty: IsEmpty(b),
	}
}

// backups returns the volume's backups in the order of its repository.
func (a assessor) backups() (copies []Copy) {
	for _, b := range a.Repositories[a.Name].Backups {
		copies = append(copies, copyOf(b, cmp.Or(a.captureDoubt(b), a.ownDoubt(b))))
	}
	return copies
}

func (a assessor) others() (copies []Copy) {
	for _, b := range a.Repositories[a.Name].Others {
		copies = append(copies, copyOf(b, OtherCluster))
	}
	return copies
}

// captureDoubt returns a doubt about any backup in the capture of b.
func (a assessor) captureDoubt(b *nodepb.RepositoryBackup) Doubt {
	capture, _ := captureOf(a.Repositories, a.Name, b)
	if capture == nil {
		return Incomplete
	}
	for _, name := range slices.Sorted(maps.Keys(capture)) {
		switch before, dropped := a.droppedAfter[name]; {
		case mark.Find(capture[name], mark.Failed) != nil:
			return FailedTest
		case retention.IsFuture(b.GetAt().AsTime(), a.Now):
			return Future
		case mark.Failing(a.Repositories[name].Backups, capture[name]):
			return AfterFailure
		case dropped && capture[name].GetAt().AsTime().After(before):
			return Shrunk
		}
	}
	return ""
}

// ownDoubt returns a doubt about b alone. A failover is no doubt if the state prefers that directory to a later backup.
func (a assessor) ownDoubt(b *nodepb.RepositoryBackup) Doubt {
	isLater := func(other *nodepb.RepositoryBackup) bool { return other.GetAt().AsTime().After(b.GetAt().AsTime()) }
	switch {
	case a.followsHold(b.GetAt().AsTime()):
		return AfterHold
	case a.HasFiles && IsEmpty(b):
		return Empty
	case mark.Find(b, mark.Superseded) != nil && !slices.ContainsFunc(a.Repositories[a.Name].Backups, isLater):
		return FailedOver
	}
	return ""
}
