package volumes

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/atomicfile"
)

// journalFile lists the renames of a group while they are in progress.
const journalFile = ".renames"

// rename moves a directory into place, or exchanges it with the directory that is there.
type rename struct {
	From directory `json:"from"`
	To   directory `json:"to"`
	// Inode identifies the directory to move. An exchange could otherwise not be repeated.
	Inode uint64 `json:"inode"`
}

// apply does nothing if the directory has already been moved.
func (r rename) apply() error {
	var st unix.Stat_t
	switch err := unix.Lstat(string(r.From), &st); {
	case errors.Is(err, unix.ENOENT), err == nil && st.Ino != r.Inode:
		return nil
	case err != nil:
		return err
	case exists(string(r.To)):
		return r.From.rename(r.To, unix.RENAME_EXCHANGE)
	}
	return r.From.rename(r.To, unix.RENAME_NOREPLACE)
}

// installAll installs synced drafts under their names: all of them or none. The draft of an existing volume then has the
// old content. The store must be locked.
func (s *Store) installAll(drafts map[string]directory) error {
	defer s.changed.Notify()
	var renames []rename
	for name, next := range drafts {
		next.markInstalled()
		renames = append(renames, rename{From: next, To: s.named(name)})
	}
	return s.renameAll(renames)
}

// renameAll applies all renames or none. After a crash, finishRenames applies the rest. The store must be locked.
func (s *Store) renameAll(renames []rename) error {
	for i, r := range renames {
		var st unix.Stat_t
		if err := unix.Lstat(string(r.From), &st); err != nil {
			return &os.PathError{Op: "stat", Path: string(r.From), Err: err}
		}
		renames[i].Inode = st.Ino
	}
	raw, err := json.Marshal(renames)
	if err != nil {
		return err
	}
	if err = atomicfile.Write(filepath.Join(s.dir, journalFile), raw); err == nil {
		err = applyRenames(renames)
	}
	return errors.Join(err, s.removeJournal())
}

// applyRenames undoes all renames if one fails.
func applyRenames(renames []rename) error {
	for _, r := range renames {
		if err := r.apply(); err != nil {
			for _, done := range slices.Backward(renames) {
				err = errors.Join(err, rename{From: done.To, To: done.From, Inode: done.Inode}.apply())
			}
			return err
		}
	}
	return nil
}

func (s *Store) removeJournal() error {
	if err := removeEmpty(filepath.Join(s.dir, journalFile)); err != nil {
		return err
	}
	return syncPath(s.dir)
}

// finishRenames completes or undoes the renames that a crash interrupted. It must run before a volume is used or swept.
func (s *Store) finishRenames() {
	var renames []rename
	if raw, err := os.ReadFile(filepath.Join(s.dir, journalFile)); err == nil && json.Unmarshal(raw, &renames) == nil {
		_ = applyRenames(renames) // the interrupted call has not reported success
		_ = s.removeJournal()
	}
}
