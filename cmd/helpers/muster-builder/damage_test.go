package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/moby/buildkit/util/leaseutil"
	"go.etcd.io/bbolt"

	"github.com/muster/muster/internal/image/buildconfig"
)

func openDatabase(t *testing.T, path string) *bbolt.DB {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func TestResetDamagedCache(t *testing.T) {
	overwrite := func(path string) error { return os.WriteFile(path, bytes.Repeat([]byte{1}, 1<<16), 0o600) }
	for _, tc := range []struct {
		name, file string
		damage     func(path string) error
		kept       bool
	}{
		{"missing history", historyFile, os.Remove, true},
		{"damaged history", historyFile, overwrite, false},
		{"missing records", recordsFile, os.Remove, false},
		{"empty records", recordsFile, func(path string) error { return os.Truncate(path, 0) }, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cfg := buildconfig.Config{StateDir: t.TempDir(), Namespace: "builds"}
			db := metadata.NewDB(openDatabase(t, filepath.Join(t.TempDir(), "meta.db")), nil, nil)
			manager := leaseutil.WithNamespace(metadata.NewLeaseManager(db), cfg.Namespace)
			_, err := manager.Create(t.Context(), leases.WithID("layer"))
			for _, name := range []string{recordsFile, keysFile, historyFile} {
				err = errors.Join(err, openDatabase(t, filepath.Join(cfg.StateDir, name)).Close())
			}
			if err := errors.Join(err, tc.damage(filepath.Join(cfg.StateDir, tc.file))); err != nil {
				t.Fatal(err)
			}

			if err := resetDamagedCache(t.Context(), cfg, manager); err != nil {
				t.Fatal(err)
			}
			if left, err := manager.List(t.Context()); err != nil || (len(left) == 1) != tc.kept {
				t.Errorf("the leases are %v, %v; want kept=%t", left, err, tc.kept)
			}
			if _, err := os.Stat(filepath.Join(cfg.StateDir, keysFile)); (err == nil) != tc.kept {
				t.Errorf("the cache keys: %v, want kept=%t", err, tc.kept)
			}
		})
	}
}
