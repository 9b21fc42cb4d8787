package state

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
)

// KindBackupSet is the kind of the records of backup repositories. A record's ID is the name of its volume, or
// [ImageBackups].
const KindBackupSet Kind = "backup_set"

// ImageBackups is the name of the images' backup set. No volume can have this name.
const ImageBackups = "@images"

func backupSetKind() *kind[*clusterpb.BackupSet] {
	return &kind[*clusterpb.BackupSet]{
		name: KindBackupSet,
		key:  (*clusterpb.BackupSet).GetName,
		item: func(b *clusterpb.BackupSet) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_BackupSet{BackupSet: b}}
		},
		object:     (*raftpb.SnapshotItem).GetBackupSet,
		shiftTimes: shiftBackupSet,
	}
}

func shiftBackupSet(old *clusterpb.BackupSet, by time.Duration) *clusterpb.BackupSet {
	b := proto.CloneOf(old)
	shiftBack(by, &b.CreatedAt)
	if removed := b.GetRemovedApplication(); removed != nil {
		shiftBack(by, &removed.At)
	}
	statuses := []*clusterpb.BackupStatus{b.GetCheck(), b.GetCleanup()}
	for _, series := range b.GetSeries() {
		statuses = append(statuses, series.GetStatus())
		shiftBackupTests(series.GetTest(), by)
		series.Retention = shiftRetention(series.GetRetention(), by)
	}
	for _, status := range statuses {
		for _, a := range []*clusterpb.BackupAttempt{status.GetLastSuccess(), status.GetLastFailure()} {
			if a != nil {
				shiftBack(by, &a.At)
			}
		}
	}
	return b
}

func shiftRetention(old *clusterpb.RetentionRecord, by time.Duration) *clusterpb.RetentionRecord {
	r := proto.CloneOf(old)
	for _, f := range r.GetFormer() {
		shiftBack(by, &f.Until)
	}
	return r
}

// BackupSet returns the record of a repository.
func BackupSet(s *State, name string) (*clusterpb.BackupSet, bool) {
	return objectsOf(s).backupSets.get(name)
}

// BackupSets yields the records of all repositories, ordered by name.
func BackupSets(s *State) iter.Seq[*clusterpb.BackupSet] { return objectsOf(s).backupSets.all() }

// BackupSeriesOf returns the series of a copy, or nil. A host that rejoins the cluster keeps its series. The series of
// the images belongs to the nil copy.
func BackupSeriesOf(b *clusterpb.BackupSet, c *clusterpb.VolumeCopy) (found *clusterpb.BackupSeries) {
	for _, series := range b.GetSeries() {
		switch {
		case series.GetNodeId() != c.GetNodeId() && series.GetHostname() != c.GetHostname():
		case !proto.Equal(series.GetCreatedAt(), c.GetCreatedAt()):
		case series.GetNodeId() == c.GetNodeId():
			return series
		default:
			found = series
		}
	}
	return found
}

// VolumeBackupStatus returns the results of the backups of a volume's current copy, even if that copy is missing. Among
// several copies, it selects a failing one, or else the one with the oldest backup. It is nil before the first attempt.
func VolumeBackupStatus(s *State, name string) *clusterpb.BackupStatus {
	b, ok := BackupSet(s, name)
	if !ok {
		return nil
	}
	var statuses []*clusterpb.BackupStatus
	for _, c := range VolumeCopies(s, name) {
		if series := BackupSeriesOf(b, c); series != nil {
			statuses = append(statuses, series.GetStatus())
		}
	}
	if len(statuses) == 0 {
		return nil
	}
	return slices.MinFunc(statuses, func(x, y *clusterpb.BackupStatus) int {
		return cmp.Or(cmp.Compare(y.GetFailures(), x.GetFailures()), x.GetLastSuccess().GetAt().AsTime().Compare(y.GetLastSuccess().GetAt().AsTime()))
	})
}

// ImageBackedUp reports whether an image is stored at the backup destination.
func ImageBackedUp(s *State, digest string) bool {
	b, _ := BackupSet(s, ImageBackups)
	_, stored := b.GetImages()[digest]
	return stored
}

// BackupLocation identifies the destination of the backup schedule.
func BackupLocation(c *clusterpb.Cluster) string {
	b := c.GetBackups().GetSpec()
	return strings.TrimSuffix(b.GetS3Endpoint(), "/") + " " + strings.TrimSuffix(b.GetDestination(), "/")
}

// CreateBackupKey stores the key of the volume and image backups, unless the cluster has one.
func CreateBackupKey(key []byte) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CreateBackupKey{CreateBackupKey: &raftpb.CreateBackupKey{Key: key}}}
}

// PutBackupSet replaces the record with the same name and version. It deletes a set that has no series.
func PutBackupSet(b *clusterpb.BackupSet) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutBackupSet{PutBackupSet: &raftpb.PutBackupSet{Set: b}}}
}

func (tx *tx) createBackupKey(key []byte) error {
	old := tx.secrets.one()
	if old == nil {
		return noCluster()
	}
	if len(old.GetBackupKey()) == 0 {
		next := shallow(old)
		next.BackupKey = key
		tx.setSecrets(next)
	}
	return nil
}

// replaceBackupKey keeps the old key and the backup sets, because the older backups remain in use.
func (tx *tx) replaceBackupKey(key []byte) {
	next := shallow(tx.secrets.one())
	if old := next.GetBackupKey(); len(old) > 0 {
		next.FormerBackupKeys = append(slices.Clone(next.GetFormerBackupKeys()), old)
	}
	next.BackupKey, next.BackupKeyIndex = key, tx.index
	tx.setSecrets(next)
}

func (tx *tx) putBackupSet(next *clusterpb.BackupSet) error {
	if name := next.GetName(); name == "" || strings.ContainsRune(name, 0) {
		return reject(invalid, "a backup set needs a name")
	}
	old, exists := tx.backupSets.get(next.GetName())
	switch {
	case old.GetVersion() != next.GetVersion():
		return reject(conflict, "the backup set %s was changed meanwhile", next.GetName())
	case len(next.GetSeries()) > 0:
		tx.storeBackupSet(proto.CloneOf(next))
	case exists:
		remove(tx, &tx.backupSets, old)
	}
	return nil
}

func (tx *tx) storeBackupSet(b *clusterpb.BackupSet) {
	b.Version = tx.index
	if b.GetCreatedAt() == nil {
		b.CreatedAt, b.Location = timestamppb.New(tx.now), BackupLocation(tx.cluster.one())
	}
	for _, series := range b.GetSeries() {
		series.Index = cmp.Or(series.GetIndex(), tx.index)
	}
	set(tx, &tx.backupSets, b)
}

// resetBackupSets discards the results that refer to another destination. It keeps the series, because the repositories
// may have been copied to the new destination. It also keeps a removed application, which still needs a backup.
func (tx *tx) resetBackupSets() {
	for _, old := range slices.Collect(tx.backupSets.all()) {
		if old.GetLocation() == BackupLocation(tx.cluster.one()) {
			continue
		}
		b := &clusterpb.BackupSet{Name: old.GetName(), Series: proto.CloneOf(old).GetSeries(), RemovedApplication: old.GetRemovedApplication()}
		for _, series := range b.GetSeries() {
			series.Test = nil
			series.Status = nil
		}
		tx.storeBackupSet(b)
	}
}

// moveBackupSeries assigns the series of a moved volume to the copy on the target.
func (tx *tx) moveBackupSeries(v *clusterpb.Volume) {
	old, _ := tx.backupSets.get(v.GetId())
	source, _ := tx.nodes.get(v.GetMove().GetSource())
	target, _ := tx.nodes.get(v.GetMove().GetTarget())
	b, moved := proto.CloneOf(old), volume.CopyOn(target, v.GetId())
	if series := BackupSeriesOf(b, volume.CopyOn(source, v.GetId())); series != nil {
		series.NodeId, series.Hostname, series.CreatedAt = moved.GetNodeId(), moved.GetHostname(), moved.GetCreatedAt()
		tx.storeBackupSet(b)
	}
}
