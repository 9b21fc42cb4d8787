// Package atomicfile replaces files so that a reader finds the old content or the
// new, also after a crash. Once a function has returned nil, its effect survives a
// power cut. Files are readable by their owner only.
package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// draftInfix stands between the name of a file and the random part of its draft's.
const draftInfix = ".new-"

// Write creates or replaces the file at path with data.
func Write(path string, data []byte) error {
	return WriteFunc(path, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// WriteFunc creates or replaces the file at path with what write writes. If write
// fails, the file stays as it was.
func WriteFunc(path string, write func(io.Writer) error) error {
	return publish(path, write, os.Rename)
}

// CreateFunc is WriteFunc for a file that must be new: otherwise its error is fs.ErrExist.
func CreateFunc(path string, write func(io.Writer) error) error {
	return publish(path, write, renameToNew)
}

func renameToNew(draft, path string) error {
	if os.Link(draft, path) == nil { // which, unlike a rename, replaces nothing
		return os.Remove(draft)
	}
	if _, err := os.Lstat(path); err == nil {
		return &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist}
	}
	return os.Rename(draft, path) // on a file system without links
}

func publish(path string, write func(io.Writer) error, rename func(draft, path string) error) (err error) {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+draftInfix+"*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = f.Close()
			_ = os.Remove(f.Name())
		}
	}()
	if err := write(f); err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := rename(f.Name(), path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// CutDraft returns the name of the file that a draft was to become, and other names as they are.
func CutDraft(name string) (final string, isDraft bool) {
	final, _, isDraft = strings.Cut(name, draftInfix)
	return final, isDraft
}

// RemoveDrafts removes what interrupted writes have left in dir. No write may be
// under way there.
func RemoveDrafts(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if _, isDraft := CutDraft(e.Name()); isDraft {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// SyncDir makes the renames and removals in dir last. A missing dir is no error.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
