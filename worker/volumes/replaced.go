package volumes

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/replaced"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/internal/treesize"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// replacement is the snapshot in which a restore keeps the content that it replaces.
type replacement struct {
	store      *Store
	snapshotID string
	// records has a synced draft of the snapshot for each volume, without content.
	records map[string]directory
	// usedAt has the volumes' last-used times before the sync.
	usedAt map[string]int64
}

// prepareReplacement does the slow part of keeping the content of volumes, while the store is not locked. The result has
// no records unless the request is a restore. The caller discards it, even after an error.
func (s *Store) prepareReplacement(ctx context.Context, r swap.Request, names []string) (replacement, error) {
	p := replacement{store: s, snapshotID: replaced.NewID(), records: make(map[string]directory), usedAt: make(map[string]int64)}
	if !r.Replace || r.MoveID != "" { // a failover keeps the older copy itself
		return p, nil
	}
	for _, name := range names {
		p.usedAt[name] = s.named(name).report().GetUsedAt().AsTime().UnixNano()
	}
	if err := s.checkInstall(r, names...); err != nil {
		return p, err
	}
	record := &nodepb.VolumeSnapshot{Name: replaced.Name(cmp.Or(r.RestoreID, id.New())), Group: names, CreatedAt: timestamppb.Now()}
	for _, name := range names {
		size, err := treesize.Of(ctx, s.named(name).data())
		if err != nil {
			return p, err
		}
		record.Volume, record.SizeBytes = name, size
		p.records[name] = directory(s.swap.DraftPath())
		if err := os.Mkdir(string(p.records[name]), 0o700); err != nil {
			return p, err
		}
		if err := s.recordSnapshot(p.records[name], record); err != nil {
			return p, err
		}
	}
	return p, s.Kernel.Sync(s.dir)
}

// renames returns the steps that follow the exchange of the drafts, and turn the old content into the snapshot. An empty
// volume is kept only with a group that has files. The store must be locked.
func (p replacement) renames(drafts map[string]directory) (renames []swap.Rename, _ error) {
	s, hasFiles, wasUsed := p.store, false, false
	for name, record := range p.records {
		old := s.named(name)
		var st unix.Stat_t
		if err := unix.Lstat(old.data(), &st); errors.Is(err, unix.ENOENT) {
			continue
		} else if err != nil {
			return nil, &os.PathError{Op: "stat", Path: old.data(), Err: err}
		}
		hasFiles = hasFiles || !isEmptyDir(old.data())
		wasUsed = wasUsed || old.report().GetUsedAt().AsTime().UnixNano() != p.usedAt[name]
		renames = append(renames,
			swap.Rename{From: drafts[name].data(), To: record.data(), Inode: st.Ino},
			swap.Rename{From: string(record), To: string(s.snapshotDir(name, p.snapshotID))})
	}
	switch {
	case !hasFiles:
		return nil, nil
	case wasUsed: // a container has run since the sync
		return renames, s.Kernel.Sync(s.dir)
	}
	return renames, nil
}

// discard deletes the records that have not become a snapshot.
func (p replacement) discard() {
	for record := range maps.Values(p.records) {
		p.store.swap.Discard(string(record))
	}
}

// undoFile returns the path of the file with the ID of the snapshot whose content a draft takes over at its installation.
func (v directory) undoFile() string { return filepath.Join(string(v), "undo") }

// fillInPlace prepares a draft that replaces a volume with one of its snapshots. Replaced data is renamed back, so an undo
// needs no space. A volume with a size limit gets a copy, because the kernel rejects a rename into another quota.
func (s *Store) fillInPlace(ctx context.Context, name, ref string, next directory) error {
	want, err := next.spec()
	if err != nil {
		return err
	}
	found, err := s.findSnapshots([]string{name}, ref)
	if err != nil {
		return err
	}
	if snapshotID := found[0].GetId(); replaced.IsID(snapshotID) && volume.Limit(want) == 0 {
		return os.WriteFile(next.undoFile(), []byte(snapshotID), 0o600)
	}
	return s.copySnapshot(ctx, name, ref, next)
}

// withUndo adds the renames that fill drafts from the snapshots in their undo files, and that use those snapshots up.
func (s *Store) withUndo(r swap.Request, drafts map[string]directory) (swap.Request, error) {
	for _, name := range slices.Sorted(maps.Keys(drafts)) {
		snapshotID, err := os.ReadFile(drafts[name].undoFile())
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return r, err
		}
		source := s.snapshotDir(name, string(snapshotID))
		r.First = append(r.First, swap.Rename{From: source.data(), To: drafts[name].data()})
		r.Last = append(r.Last, swap.Rename{From: string(source), To: filepath.Join(s.dir, goneDir+rand.Text())})
	}
	return r, nil
}
