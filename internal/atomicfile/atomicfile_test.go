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
