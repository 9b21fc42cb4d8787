package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/seal"
)

const logFile = "raft.db"

// Dir is an open raft directory.
type Dir struct {
	Log       *Log
	Snapshots *Snapshots
}

// Open opens or creates a raft directory. It returns FailedPrecondition if another process uses the directory, and
// DataLoss if the directory is damaged or has lost data. Data loss is fatal, because a member must not vote after it
// has lost entries or its previous vote.
func Open(path string, keys *seal.Keyring, log hclog.Logger) (d *Dir, err error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	if lostLog(path) {
		return nil, fmt.Errorf("%s is missing or empty: %w", logFile, errdefs.ErrDataLoss)
	}
	d = new(Dir)
	if d.Log, err = OpenLog(filepath.Join(path, logFile), keys); err != nil {
		return nil, err
	}
	if d.Snapshots, err = OpenSnapshots(path, keys, log); err == nil {
		err = d.checkNewestSnapshot()
	}
	if err == nil {
		err = d.dropDamagedSnapshots(log)
	}
	if err != nil {
		return nil, errors.Join(err, d.Log.Close())
	}
	return d, nil
}

// lostLog reports whether the snapshot directory exists but the log is missing or empty. That means data loss,
// because the snapshot directory is created after the log.
func lostLog(path string) bool {
	_, snapshotsErr := os.Stat(filepath.Join(path, snapshotsDir))
	info, err := os.Stat(filepath.Join(path, logFile))
	return snapshotsErr == nil && (errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0)
}

// checkNewestSnapshot returns an error if the newest snapshot is damaged and the log ends before the snapshot's index.
// The log can end before that index if the snapshot was received from a leader. Without this check, raft would fall
// back to an older snapshot and lose the entries in between.
func (d *Dir) checkNewestSnapshot() error {
	metas, unlisted, err := d.Snapshots.scan()
	if err != nil || len(metas) == 0 {
		return err
	}
	last, err := d.Log.LastIndex()
	if err != nil {
		return err
	}
	for _, name := range unlisted {
		var term, index uint64
		if _, err := fmt.Sscanf(name, "%d-%d", &term, &index); err == nil && index > max(last, metas[0].Index) {
			return errNoMeta(name)
		}
	}
	if last >= metas[0].Index {
		return nil
	}
	if err := d.Snapshots.verify(metas[0]); err != nil {
		return errdefs.ErrDataLoss.WithMessage(fmt.Sprintf("snapshot %s: %v", metas[0].ID, err))
	}
	return nil
}

// dropDamagedSnapshots removes the newest snapshots if they are damaged, provided that their data can be
// rebuilt from an older snapshot and the log. Raft could start from the older snapshot without this removal,
// but it would still send the newest, damaged snapshot to followers. A damaged snapshot would also keep a key
// rotation from finishing.
func (d *Dir) dropDamagedSnapshots(log hclog.Logger) error {
	metas, err := d.Snapshots.List()
	if err != nil || len(metas) < 2 {
		return err
	}
	intact := slices.IndexFunc(metas, func(m *raft.SnapshotMeta) bool { return d.Snapshots.verify(m) == nil })
	if intact <= 0 || !d.Log.hasRange(metas[intact].Index+1, metas[0].Index) {
		return nil
	}
	for _, m := range metas[:intact] {
		log.Warn("removing a damaged snapshot: an older one and the log contain all of its data", "id", m.ID, "err", d.Snapshots.verify(m))
		err = errors.Join(err, os.RemoveAll(filepath.Join(d.Snapshots.dir, m.ID)))
	}
	return err
}

func errNoMeta(snapshot string) error {
	return fmt.Errorf("snapshot %s has no readable meta.json: %w", snapshot, errdefs.ErrDataLoss)
}

// Reseal seals all files with the current key. It is a no-op on a nil Dir.
func (d *Dir) Reseal() error {
	if d == nil {
		return nil
	}
	return errors.Join(d.Log.Reseal(), d.Snapshots.Reseal())
}
