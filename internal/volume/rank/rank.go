// Package rank selects the copy from which a volume is restored. Commands, findings, the backup status and automatic
// restores all use [Copies]. See DESIGN.md.
package rank

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/internal/volume/mark"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Kind is the kind of a copy.
type Kind string

// The kinds of copies.
const (
	Backup   Kind = "backup"
	Snapshot Kind = "snapshot"
	Standby  Kind = "standby"
)

// Repository has the backups of one volume, with their marks.
type Repository struct {
	// Backups are ordered by preference, which is usually by time, and end with the preferred one.
	Backups []*nodepb.RepositoryBackup
	// Others are the backups of other copies of the cluster.
	Others []*nodepb.RepositoryBackup
	// CreatedAt has the creation time of each series' directory, where that is known.
	CreatedAt   map[string]time.Time
	AllowShrink bool
	// Partial is true if Backups has only those that the state records. Drop is then the recorded drop, if any.
	Partial bool
	Drop    *clusterpb.BackupDrop
}

// Input has the facts about a volume's copies. Only Name and Now are required.
type Input struct {
	Name string
	// Repositories has the volume's backups, and those of the volumes that were captured with it, by name.
	Repositories map[string]Repository
	Snapshots    []*nodepb.VolumeSnapshot
	// Inspected is true if the volume's node has listed Snapshots. Otherwise the newest backup supplies the hold.
	Inspected bool
	// View supplies the volume's directories and its standby. It is nil for a removed volume.
	View *controlpb.VolumeView
	// HasFiles is true if the volume's current directory is known to have files.
	HasFiles bool
	// BackupsOnly restricts the result to backups. Held snapshots still make later backups doubtful.
	BackupsOnly bool
	Now         time.Time
}

// Copy is a copy from which a volume can be restored.
type Copy struct {
	Kind Kind
	// ID is empty for the standby. Label is the name, or else the ID that users see.
	ID, Label string
	// NodeID is set for a snapshot, and Series for a backup.
	NodeID, Series string
	At             time.Time
	// SizeBytes is unknown for the standby.
	SizeBytes int64
	Group     []string
	// Doubt is the reason why the copy is used only if a user names it.
	Doubt Doubt
	// Passed is true for a backup that has passed a test, and has failed none.
	Passed bool
	// Empty is true for a backup without files.
	Empty bool

	diskBytes int64
}

// Verdict describes a copy in a phrase that follows "which".
func (c Copy) Verdict() string {
	switch {
	case c.Passed && c.Doubt != "":
		return "passed its test, but " + string(c.Doubt)
	case c.Passed:
		return "passed its test"
	}
	return cmp.Or(string(c.Doubt), "was not tested")
}

// Ranking is the result of [Copies]. At most one of Best and Doubtful is set.
type Ranking struct {
	// Copies are ordered by time, newest first.
	Copies []Copy
	// Best is the copy that a restore uses without a question.
	Best *Copy
	// Doubtful is the copy that would be the best one without its doubt. A user must then name a copy. Candidates are the
	// suggestions, safest first.
	Doubtful   *Copy
	Candidates []Copy
}

// Copies assesses the copies of a volume, and selects the newest usable one. It never passes over a copy that may have
// damaged data, because the damage may be intended, and a test may be wrong.
func Copies(in Input) Ranking {
	a := newAssessor(in)
	backups := a.backups()
	var local []Copy
	if !in.BackupsOnly {
		local = slices.Concat(a.snapshots(backups), a.standby())
	}
	r := Ranking{Copies: newestFirst(slices.Concat(a.others(), backups, local))}
	newest := find(backups, a.newest[in.Name].GetId())
	contenders := local
	if newest != nil {
		contenders = append([]Copy{*newest}, local...)
	}
	switch first := firstContender(newestFirst(contenders)); {
	case first == nil:
	case first.Doubt != "":
		r.Doubtful = first
	case first.Kind == Snapshot && newest != nil && newest.Doubt != "" && newest.Doubt != Empty:
		r.Doubtful = newest // the later snapshot may have the same damage
	default:
		r.Best = first
	}
	if r.Doubtful != nil {
		r.Candidates = a.candidates(backups, local, *r.Doubtful)
	}
	return r
}

func newestFirst(copies []Copy) []Copy {
	slices.SortStableFunc(copies, func(a, b Copy) int { return b.At.Compare(a.At) })
	return copies
}

func find(copies []Copy, id string) *Copy {
	if i := slices.IndexFunc(copies, func(c Copy) bool { return c.ID == id }); i >= 0 {
		return &copies[i]
	}
	return nil
}

// firstContender skips the copies whose doubt is no evidence of damage. A lost volume's standby is never skipped,
// because the restore of an older copy deletes it.
func firstContender(copies []Copy) *Copy {
	for _, c := range copies {
		isSkipped := c.Doubt == Mirror || c.Kind == Snapshot && c.Doubt != "" && !c.Doubt.IsDamage()
		if !isSkipped {
			return &c
		}
	}
	return nil
}

// candidates returns the last backup that passed before a test failed, the newest copy without a defect, and the
// doubtful copy.
func (a assessor) candidates(backups, local []Copy, doubtful Copy) (list []Copy) {
	stored, newest := a.Repositories[a.Name].Backups, a.newest[a.Name]
	if newest != nil && mark.Failing(stored, newest) {
		if passed := mark.LastPassed(stored)[newest.GetSeries()]; passed != nil {
			list = append(list, *find(backups, passed.GetId()))
		}
	}
	var sound []Copy
	for _, c := range slices.Backward(backups) {
		if c.Doubt == "" || c.Doubt == FailedOver { // the earlier backups of that directory are no better
			sound = append(sound, c)
			break
		}
	}
	for _, c := range local {
		if c.Doubt == "" && c.At.Before(doubtful.At) {
			sound = append(sound, c)
		}
	}
	if len(sound) > 0 {
		list = append(list, newestFirst(sound)[0])
	}
	return slices.CompactFunc(append(list, doubtful), func(x, y Copy) bool { return x.ID == y.ID })
}
