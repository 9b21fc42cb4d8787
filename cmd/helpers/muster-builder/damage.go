package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"
	"github.com/moby/buildkit/util/leaseutil"

	"github.com/muster/muster/internal/boltfile"
	"github.com/muster/muster/internal/image/buildconfig"
)

// BuildKit's databases in the state directory. BuildKit chooses the path of recordsFile.
const (
	recordsFile = "containerd-overlayfs/metadata_v2.db"
	keysFile    = "cache.db"
	historyFile = "history.db"
)

// resetDamagedCache discards the cache and the history if a database is damaged or the records are lost. BuildKit would
// crash on a damaged page, and the leases of lost records would keep their layers forever.
func resetDamagedCache(ctx context.Context, cfg buildconfig.Config, leases *leaseutil.Manager) error {
	databases := []string{recordsFile, keysFile, historyFile} // once the first is removed, an interrupted reset is repeated
	info, err := os.Stat(filepath.Join(cfg.StateDir, recordsFile))
	lost := errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0
	for _, name := range databases {
		if err := boltfile.Check(filepath.Join(cfg.StateDir, name)); errdefs.IsDataLoss(err) {
			fmt.Fprintln(os.Stderr, "discarding the build cache:", err)
			lost = true
		}
	}
	if !lost {
		return nil
	}
	for _, name := range databases {
		if err := os.RemoveAll(filepath.Join(cfg.StateDir, name)); err != nil {
			return err
		}
	}
	return errors.Join(deleteLeases(ctx, leases), deleteLeases(ctx, leases.WithNamespace(cfg.Namespace+historySuffix)))
}

func deleteLeases(ctx context.Context, leases *leaseutil.Manager) error {
	all, err := leases.List(ctx)
	if err != nil {
		return err
	}
	for _, lease := range all {
		if err := leases.Delete(ctx, lease); err != nil && !errdefs.IsNotFound(err) {
			return err
		}
	}
	return nil
}
