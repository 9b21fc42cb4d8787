// Package sealdb is a bbolt database with sealed (encrypted and authenticated) values, each bound to its bucket and
// key. Bucket names and keys stay readable. A whole file is sealed with one data key; without a data key it is a plain
// bbolt file.
package sealdb

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/muster/muster/internal/boltfile"
	"github.com/muster/muster/internal/seal"
)

// batchDelay is how long [DB.Batch] waits for other calls to share a sync.
const batchDelay = 2 * time.Millisecond

// DB is an open database.
type DB struct {
	path string
	keys *seal.Keyring
	file atomic.Pointer[file] // replaced by Reseal
}

type file struct {
	bolt *bbolt.DB
	key  *seal.Key
}

// Open opens and fully verifies the file at path, or creates it. It returns the errors of
// [boltfile.Explain].
func Open(path string, keys *seal.Keyring) (*DB, error) {
	f, err := openFile(path, keys)
	if err != nil {
		return nil, err
	}
	db := &DB{path: path, keys: keys}
	db.file.Store(f)
	if err := os.RemoveAll(db.draft()); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

func openFile(path string, keys *seal.Keyring) (*file, error) {
	bolt, err := boltfile.Open(path)
	if err != nil {
		return nil, err
	}
	bolt.MaxBatchDelay = batchDelay
	f := &file{bolt: bolt}
	if err := bolt.View(func(tx *bbolt.Tx) error { return f.verify(tx, keys) }); err != nil {
		return nil, errors.Join(boltfile.Explain(path, err), bolt.Close())
	}
	return f, nil
}

// verify finds the file's key, and checks that every record can be opened and none is missing.
func (f *file) verify(bolt *bbolt.Tx, keys *seal.Keyring) (err error) {
	if name, _ := bolt.Cursor().First(); name == nil {
		// The file has no buckets. If sealing is required, that is valid only for a new file (transaction ID 1).
		if bolt.ID() > 1 && keys.AdmitClear() != nil {
			return errors.New("it has lost all records")
		}
		f.key = keys.Current()
		return nil
	}
	manifest := bolt.Bucket([]byte(manifestBucket))
	if manifest == nil {
		return keys.AdmitClear()
	}
	if _, f.key, err = keys.Open(place(manifestBucket, countKey), manifest.Get([]byte(countKey))); err != nil {
		return err
	}
	tx, found := &Tx{bolt: bolt, key: f.key}, int64(0)
	if err := tx.walk(func(string, string, []byte) error { found++; return nil }); err != nil {
		return err
	}
	written, err := tx.count()
	if err == nil && found != written {
		return fmt.Errorf("it has %d records instead of %d", found, written)
	}
	return err
}

// Close closes the file.
func (db *DB) Close() error { return db.file.Load().bolt.Close() }

// View calls a function in a read-only transaction.
func (db *DB) View(do func(*Tx) error) error { return db.transact((*bbolt.DB).View, do) }

// Update calls a function in a read-write transaction, and returns once the transaction is on disk.
func (db *DB) Update(do func(*Tx) error) error { return db.transact((*bbolt.DB).Update, do) }

// Batch is like Update, but shares one sync with concurrent calls. It may call the function more than once.
func (db *DB) Batch(do func(*Tx) error) error { return db.transact((*bbolt.DB).Batch, do) }

// transact runs a transaction on the current file. It retries if Reseal replaced the file before the
// transaction began.
func (db *DB) transact(begin func(*bbolt.DB, func(*bbolt.Tx) error) error, do func(*Tx) error) error {
	for {
		f := db.file.Load()
		err := begin(f.bolt, func(tx *bbolt.Tx) error {
			if db.file.Load() != f {
				return berrors.ErrDatabaseNotOpen
			}
			return f.run(tx, do)
		})
		if !errors.Is(err, berrors.ErrDatabaseNotOpen) || db.file.Load() == f {
			return err
		}
	}
}

func (f *file) run(bolt *bbolt.Tx, do func(*Tx) error) error {
	tx := &Tx{bolt: bolt, key: f.key}
	if err := do(tx); err != nil || !bolt.Writable() {
		return err
	}
	return tx.saveCount()
}
