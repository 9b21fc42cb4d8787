package swap

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/atomicfile"
)

// journalFile lists the renames of a group while they are in progress.
const journalFile = ".renames"

// ErrUnfinished marks a group whose renames could be neither completed nor undone. Its drafts may have either content.
var ErrUnfinished = errors.New("only some of the volumes were replaced")

// Rename moves a directory into place, or exchanges it with the directory that is there.
type Rename struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Inode identifies the directory to move. An exchange could otherwise not be repeated. RenameAll sets it, so the
	// caller does only for a directory that an earlier rename of the group brings to From.
	Inode uint64 `json:"inode"`
}

// apply does nothing if the directory has already been moved.
func (r Rename) apply() error {
	var st unix.Stat_t
	switch err := unix.Lstat(r.From, &st); {
	case errors.Is(err, unix.ENOENT), err == nil && st.Ino != r.Inode:
		return nil
	case err != nil:
		return err
	case unix.Lstat(r.To, &st) == nil:
		return Move(r.From, r.To, unix.RENAME_EXCHANGE)
	}
	return Move(r.From, r.To, unix.RENAME_NOREPLACE)
}

// Move renames a directory durably, so that a power failure does not undo it. The flags are passed to renameat2(2).
func Move(from, to string, flags uint) error {
	if err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, flags); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}

// RenameAll applies all renames or none. After a crash or [ErrUnfinished], Recover applies the rest.
func (d *Dir) RenameAll(renames []Rename) error {
	if err := d.Recover(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, r := range renames {
		var st unix.Stat_t
		if err := unix.Lstat(r.From, &st); err != nil {
			return &os.PathError{Op: "stat", Path: r.From, Err: err}
		}
		renames[i].Inode = cmp.Or(r.Inode, st.Ino)
	}
	if len(renames) == 1 { // it is atomic, and must work on a full disk
		return errors.Join(applyAll(renames))
	}
	raw, err := json.Marshal(renames)
	if err != nil {
		return err
	}
	var errUndo error
	if err = atomicfile.Write(d.journal(), raw); err == nil {
		err, errUndo = applyAll(renames)
	}
	if errUndo != nil {
		d.recovered = false
		return errors.Join(ErrUnfinished, err, errUndo)
	}
	return errors.Join(err, d.removeJournal())
}

// Discard deletes a draft, unless an unfinished group may need it. The next daemon deletes any draft that remains.
func (d *Dir) Discard(draft string) {
	if d.Recover() == nil {
		_ = os.RemoveAll(draft)
	}
}

// applyAll undoes all renames if one fails.
func applyAll(renames []Rename) (err, errUndo error) {
	for _, r := range renames {
		if err := r.apply(); err != nil {
			for _, done := range slices.Backward(renames) {
				errUndo = errors.Join(errUndo, Rename{From: done.To, To: done.From, Inode: done.Inode}.apply())
			}
			return err, errUndo
		}
	}
	return nil, nil
}

func (d *Dir) journal() string { return filepath.Join(d.path, journalFile) }

func (d *Dir) removeJournal() error {
	if err := os.Remove(d.journal()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(d.path)
}

// Recover completes or undoes the renames that a crash interrupted. No volume may be used until it has succeeded, because
// only the journal identifies the group that may be half replaced. After a success, it does no I/O.
func (d *Dir) Recover() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.recovered {
		return nil
	}
	if err := d.replay(); err != nil {
		return fmt.Errorf("an interrupted restore may have replaced only some of its volumes, and %s cannot be replayed: "+
			"delete that file, and repeat the restore: %w", d.journal(), err)
	}
	d.recovered = true
	return nil
}

func (d *Dir) replay() error {
	raw, err := os.ReadFile(d.journal())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var renames []Rename
	if err := json.Unmarshal(raw, &renames); err != nil {
		return err
	}
	if _, err := applyAll(renames); err != nil { // an undo is as good, because the interrupted call has not reported success
		return err
	}
	return d.removeJournal()
}
