// Package atomicfile replaces files atomically: a reader sees either the old or the new content,
// even after a crash. Once a function has returned nil, its effect survives a power failure. Files
// are readable only by their owner.
package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// draftInfix separates the final name from the random suffix in a temporary file's name.
const draftInfix = ".new-"

// Write creates or replaces the file at path with data.
func Write(path string, data []byte) error {
	return WriteFunc(path, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// WriteFunc creates or replaces the file at path with the output of write. If write fails, the file
// is unchanged.
func WriteFunc(path string, write func(io.Writer) error) error {
	return publish(path, write, os.Rename)
}

// CreateFunc is like WriteFunc, but returns fs.ErrExist if the file exists.
func CreateFunc(path string, write func(io.Writer) error) error {
	return publish(path, write, renameToNew)
}

func renameToNew(draft, path string) error {
	if os.Link(draft, path) == nil { // unlike a rename, a link never replaces a file
		return os.Remove(draft)
	}
	if _, err := os.Lstat(path); err == nil {
		return &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist}
	}
	return os.Rename(draft, path) // the file system has no hard links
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

// CutDraft returns the name that a temporary file gets once it is complete. Other names are returned unchanged.
func CutDraft(name string) (final string, isDraft bool) {
	final, _, isDraft = strings.Cut(name, draftInfix)
	return final, isDraft
}

// RemoveDrafts removes the temporary files that interrupted writes left in dir. No write may be in
// progress there.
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

// SyncDir makes the renames and removals in dir durable. A missing dir is not an error. It does
// nothing on Windows, which cannot sync a directory.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
