package treesync

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOnlyChangedFilesAndDirectoriesAreOpened(t *testing.T) {
	root := t.TempDir()
	file := filepath.Join(root, "file")
	err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chtimes(file, time.Unix(1, 0), time.Unix(1, 0)),
		os.Symlink("missing", filepath.Join(root, "link")), unix.Mkfifo(filepath.Join(root, "fifo"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for offset, want := range map[time.Duration][]string{-time.Hour: {root, file}, time.Hour: nil} {
		if got, err := listChanged(root, time.Now().Add(offset)); err != nil || !slices.Equal(got, want) {
			t.Errorf("changed since %v from now: %v, %v, want %v", offset, got, err, want)
		}
	}
	if err := All(root); err != nil {
		t.Error(err)
	}
	if err := All(filepath.Join(root, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("sync a missing tree: %v, want fs.ErrNotExist", err)
	}
}

// BenchmarkSmallFiles writes a layer of 10,000 files of 4 KiB, and syncs it.
func BenchmarkSmallFiles(b *testing.B) {
	var writing, syncing time.Duration
	for b.Loop() {
		root, start := b.TempDir(), time.Now()
		for i := range 10_000 {
			dir := filepath.Join(root, strconv.Itoa(i/20))
			if err := os.MkdirAll(dir, 0o700); err != nil {
				b.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), make([]byte, 4<<10), 0o600); err != nil {
				b.Fatal(err)
			}
		}
		written := time.Now()
		if err := All(root); err != nil {
			b.Fatal(err)
		}
		writing += written.Sub(start)
		syncing += time.Since(written)
	}
	b.ReportMetric(writing.Seconds()/float64(b.N), "write-s/op")
	b.ReportMetric(syncing.Seconds()/float64(b.N), "sync-s/op")
}
