package atomicfile_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/muster/muster/internal/atomicfile"
)

func TestFailedWriteLeavesTheOldFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	err := errors.Join(atomicfile.Write(path, []byte("old")), os.WriteFile(path+".new-1", nil, 0o600), atomicfile.RemoveDrafts(dir))
	if err != nil {
		t.Fatal(err)
	}
	err = atomicfile.WriteFunc(path, func(w io.Writer) error {
		_, _ = io.WriteString(w, "ne")
		return syscall.ENOSPC
	})
	got, _ := os.ReadFile(path)
	files, _ := os.ReadDir(dir)
	if !errors.Is(err, syscall.ENOSPC) || string(got) != "old" || len(files) != 1 {
		t.Errorf("error %v, content %q, files %v", err, got, files)
	}
}

func TestCreateDoesNotOverwrite(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	err := atomicfile.CreateFunc(path, func(io.Writer) error { // another writer wins the race
		return atomicfile.CreateFunc(path, func(w io.Writer) error {
			_, err := io.WriteString(w, "first")
			return err
		})
	})
	content, _ := os.ReadFile(path)
	if entries, _ := os.ReadDir(dir); !errors.Is(err, os.ErrExist) || string(content) != "first" || len(entries) != 1 {
		t.Errorf("got %v, %q, and the files %v", err, content, entries)
	}
}
