// Package boltfile opens bbolt files that may be corrupt, and distinguishes corruption from other
// errors.
package boltfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// lockTimeout is how long to wait for another daemon to unlock a file.
const lockTimeout = 2 * time.Second

// Open checks and opens the file at path, or creates it if it is missing. Errors are classified by [Explain].
func Open(path string) (*bbolt.DB, error) {
	if err := Check(path); err != nil {
		return nil, err
	}
	// The freelist is rebuilt by a scan at startup instead of being written with every change.
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType})
	if err != nil {
		return nil, Explain(path, err)
	}
	return db, nil
}

// Check checks a file without changing it. An empty or missing file is valid. Errors are classified by [Explain].
func Check(path string) error {
	if err := checkFile(path); err != nil {
		return Explain(path, err)
	}
	return nil
}

// checkFile checks the file at path before it is used. An empty or missing file is valid. Bolt trusts its memory
// mapping, so a missing or corrupt page would crash the process. The crash would happen in a goroutine in which this
// package cannot recover from it.
func checkFile(path string) (err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && info.Size() == 0) {
		return nil // a new file
	} else if err != nil {
		return err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return db.View(func(tx *bbolt.Tx) error {
		if info.Size() < tx.Size() {
			return fmt.Errorf("it is truncated: it has %d of %d bytes", info.Size(), tx.Size())
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		pageSize := int64(db.Info().PageSize)
		pages := pageChecker{file: file, pageSize: uint64(pageSize), seen: make([]bool, tx.Size()/pageSize)}
		if err := pages.checkFreelist(uint64(tx.ID())); err != nil {
			return fmt.Errorf("freelist: %w", err)
		}
		return pages.check(uint64(tx.Cursor().Bucket().Root()), nil, nil)
	})
}

// Explain classifies an error from opening a file. It returns FailedPrecondition if another daemon
// is using the file. It wraps system errors, such as a permission or disk error. Anything else is
// DataLoss, with the text "PATH is damaged (WHY): data loss"; the caller adds the remedy.
func Explain(path string, err error) error {
	_, system := errors.AsType[syscall.Errno](err)
	switch {
	case errors.Is(err, berrors.ErrTimeout):
		return fmt.Errorf("open %s: it is in use by another daemon: %w", path, errdefs.ErrFailedPrecondition)
	case system:
		return fmt.Errorf("open %s: %w", path, err)
	}
	return fmt.Errorf("%s is damaged (%w): %w", path, err, errdefs.ErrDataLoss)
}
