package boltfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"go.etcd.io/bbolt"
)

// newTestFile returns the path of a file with one key in it.
func newTestFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "x.db")
	db, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket([]byte("b"))
		if err != nil {
			return err
		}
		return b.Put([]byte("key"), []byte("value"))
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOpenDetectsCorruption(t *testing.T) {
	page := os.Getpagesize()
	garble := func(from, to int) func([]byte) []byte {
		return func(b []byte) []byte {
			for i := from; i < min(to, len(b)); i++ {
				b[i] = 0xA5
			}
			return b
		}
	}
	cut := func(size int) func([]byte) []byte { return func(b []byte) []byte { return b[:size] } }
	tests := map[string]struct {
		change  func([]byte) []byte
		damaged bool
	}{
		"whole":                          {slices.Clone[[]byte], false},
		"empty, as after a full disk":    {cut(0), false},
		"truncated in the first page":    {cut(100), true},
		"truncated after the meta pages": {cut(2 * page), true},
		"corrupt meta pages":             {garble(0, 2*page), true},
		"corrupt data pages":             {garble(2*page, 1<<30), true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			path := newTestFile(t)
			content, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, tt.change(content), 0o600); err != nil {
				t.Fatal(err)
			}
			db, err := Open(path)
			if err == nil {
				_ = db.Close()
			}
			if errdefs.IsDataLoss(err) != tt.damaged || (err != nil) != tt.damaged {
				t.Errorf("Open = %v, want data loss: %v", err, tt.damaged)
			}
			if err != nil && !strings.HasPrefix(err.Error(), path+" is damaged") {
				t.Errorf("Open = %v, want an error that names the file", err)
			}
		})
	}
}

func TestOpenDistinguishesOtherErrorsFromCorruption(t *testing.T) {
	path := newTestFile(t)
	db, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "it is in use by another daemon") {
		t.Errorf("a file in use: %v", err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(filepath.Join(path, "below a file")); err == nil || errdefs.IsDataLoss(err) {
		t.Errorf("Open of a path below a file: %v", err)
	}
	if _, err := Open(filepath.Join(t.TempDir(), "none", "x.db")); !errors.Is(err, fs.ErrNotExist) || errdefs.IsDataLoss(err) {
		t.Errorf("Open in a missing directory: %v", err)
	}
}

func TestCheckCoversAStoredFreelist(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.db")
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(path)
	if err := errors.Join(err, db.Close(), Check(path)); err != nil {
		t.Fatal(err)
	}
	clear(content[2*os.Getpagesize():][:os.Getpagesize()]) // a new file has its freelist in page 2
	if err := errors.Join(os.WriteFile(path, content, 0o600), Check(path)); !errdefs.IsDataLoss(err) {
		t.Errorf("got %v, want data loss", err)
	}
}
