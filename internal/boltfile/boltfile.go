// Package boltfile opens bbolt files that may have been damaged, and tells
// damage from other trouble.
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

// lockTimeout is how long another daemon may take to let go of a file.
const lockTimeout = 2 * time.Second

// Open checks the file at path and opens it, or creates one. Errors are those
// of [Explain].
func Open(path string) (*bbolt.DB, error) {
	if err := readThrough(path); err != nil {
		return nil, Explain(path, err)
	}
	// The list of free pages is found by a scan at the start instead of being written
	// with every change.
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType})
	if err != nil {
		return nil, Explain(path, err)
	}
	return db, nil
}

// readThrough checks the file at path before it is used; one that is empty
// or not there is fine. Bolt trusts what it has mapped: a page that is gone or
// garbled would end the process, in a goroutine where nothing can be done
// about it.
func readThrough(path string) (err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && info.Size() == 0) {
		return nil // a new one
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
			return fmt.Errorf("it was cut off: it has %d of %d bytes", info.Size(), tx.Size())
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		pageSize := int64(db.Info().PageSize)
		pages := tree{file: file, pageSize: uint64(pageSize), seen: make([]bool, tx.Size()/pageSize)}
		return pages.check(uint64(tx.Cursor().Bucket().Root()), nil, nil)
	})
}

// Explain says what is wrong with a file that could not be opened. It is
// FailedPrecondition when another daemon uses it, and the system's own error
// when the system refused, as it does without permission or on a disk that
// fails. Anything else is DataLoss: then the error's text is
// "PATH is damaged (WHY): data loss", and the caller says what can be done.
func Explain(path string, err error) error {
	_, system := errors.AsType[syscall.Errno](err)
	switch {
	case errors.Is(err, berrors.ErrTimeout):
		return fmt.Errorf("open %s: another daemon uses it: %w", path, errdefs.ErrFailedPrecondition)
	case system:
		return fmt.Errorf("open %s: %w", path, err)
	}
	return fmt.Errorf("%s is damaged (%w): %w", path, err, errdefs.ErrDataLoss)
}
