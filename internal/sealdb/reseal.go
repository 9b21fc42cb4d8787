package sealdb

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/muster/muster/internal/atomicfile"
)

// copyBytes is how much of a file Reseal holds in memory at a time.
const copyBytes = 8 << 20

// Reseal seals the database with the current key, unless it already uses that key. It copies the
// records to a new file, because bolt's free pages retain overwritten data. It blocks writes, but
// not reads. A failure or a crash leaves either the old or the new file. It must not run
// concurrently with itself or with Close.
func (db *DB) Reseal() error {
	old := db.file.Load()
	if old.key.Equal(db.keys.Current()) {
		// The file already uses the current key. Sync the directory anyway, because that step may have failed in the
		// previous call.
		return atomicfile.SyncDir(filepath.Dir(db.path))
	}
	tx, err := old.bolt.Begin(true) // blocks other writers
	if err == nil {
		err = errors.Join(db.replace(&Tx{bolt: tx, key: old.key}), tx.Rollback())
	}
	if db.file.Load() != old {
		err = errors.Join(err, old.bolt.Close())
	}
	if err != nil {
		return fmt.Errorf("reseal %s: %w", db.path, err)
	}
	return nil
}

func (db *DB) draft() string { return db.path + ".resealing" }

// replace replaces the file with a copy of the records in the given transaction.
func (db *DB) replace(from *Tx) error {
	defer os.Remove(db.draft()) // the draft still exists only after a failure
	next, err := openFile(db.draft(), db.keys)
	if err != nil {
		return err
	}
	if err = next.fill(from); err == nil {
		err = os.Rename(db.draft(), db.path)
	}
	if err != nil {
		return errors.Join(err, next.bolt.Close())
	}
	defer db.file.Store(next) // deferred, so that writes resume only once the rename is on disk
	return atomicfile.SyncDir(filepath.Dir(db.path))
}

func (f *file) fill(from *Tx) error {
	type record struct {
		bucket, key string
		value       []byte
	}
	var pending []record
	size := 0
	write := func(tx *Tx) error {
		for _, r := range pending {
			if err := tx.Put(r.bucket, r.key, r.value); err != nil {
				return err
			}
		}
		pending, size = nil, 0
		return nil
	}
	flush := func() error { return f.bolt.Update(func(tx *bbolt.Tx) error { return f.run(tx, write) }) }
	err := from.walk(func(bucket, key string, value []byte) error {
		pending = append(pending, record{bucket, key, value})
		if size += len(value); size < copyBytes {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}
