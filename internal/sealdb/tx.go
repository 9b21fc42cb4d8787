package sealdb

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/muster/muster/internal/seal"
)

// A sealed file has a manifest: a record that stores the number of other records in the file. The count reveals a
// missing record, whereas sealing reveals only a modified record.
const (
	manifestBucket = "seal"
	countKey       = "records"
)

// Tx is a transaction. A bucket that was never written to is empty.
type Tx struct {
	bolt  *bbolt.Tx
	key   *seal.Key
	added int64 // records added minus records deleted
}

func place(bucket, key string) string { return bucket + "\x00" + key }

// Get returns a value, or nil if there is none.
func (tx *Tx) Get(bucket, key string) ([]byte, error) {
	if b := tx.bolt.Bucket([]byte(bucket)); b != nil {
		if record := b.Get([]byte(key)); record != nil {
			return tx.open(bucket, key, record)
		}
	}
	return nil, nil
}

func (tx *Tx) open(bucket, key string, record []byte) ([]byte, error) {
	value, err := tx.key.Open(place(bucket, key), record)
	if err != nil {
		return nil, fmt.Errorf("record %.64q of %.64q: %w", key, bucket, err)
	}
	return value, nil
}

// Put creates or replaces a value.
func (tx *Tx) Put(bucket, key string, value []byte) error {
	b, err := tx.bolt.CreateBucketIfNotExists([]byte(bucket))
	if err != nil {
		return err
	}
	if b.Get([]byte(key)) == nil {
		tx.added++
	}
	return b.Put([]byte(key), tx.key.Seal(place(bucket, key), value))
}

// Delete removes a value, if there is one.
func (tx *Tx) Delete(bucket, key string) error { return tx.DeleteRange(bucket, key, key) }

// DeleteRange removes the values whose keys are from first to last, both included.
func (tx *Tx) DeleteRange(bucket, first, last string) error {
	b := tx.bolt.Bucket([]byte(bucket))
	if b == nil {
		return nil
	}
	var keys [][]byte // collected first: a cursor may skip a key after a deletion
	c := b.Cursor()
	for k, _ := c.Seek([]byte(first)); k != nil && string(k) <= last; k, _ = c.Next() {
		keys = append(keys, k)
	}
	for _, k := range keys {
		if err := b.Delete(k); err != nil {
			return err
		}
		tx.added--
	}
	return nil
}

// Bounds returns the lowest and the highest key of a bucket; both are "" if it is empty.
func (tx *Tx) Bounds(bucket string) (first, last string) {
	b := tx.bolt.Bucket([]byte(bucket))
	if b == nil {
		return "", ""
	}
	low, _ := b.Cursor().First()
	high, _ := b.Cursor().Last()
	return string(low), string(high)
}

// ForEach calls f with each value of a bucket, in the order of the keys.
func (tx *Tx) ForEach(bucket string, f func(key string, value []byte) error) error {
	b := tx.bolt.Bucket([]byte(bucket))
	if b == nil {
		return nil
	}
	return b.ForEach(func(k, record []byte) error {
		value, err := tx.open(bucket, string(k), record)
		if err != nil {
			return err
		}
		return f(string(k), value)
	})
}

// walk is like ForEach, but covers all buckets except the manifest.
func (tx *Tx) walk(f func(bucket, key string, value []byte) error) error {
	return tx.bolt.ForEach(func(name []byte, _ *bbolt.Bucket) error {
		bucket := string(name)
		if bucket == manifestBucket {
			return nil
		}
		return tx.ForEach(bucket, func(key string, value []byte) error { return f(bucket, key, value) })
	})
}

// count returns the number of records according to the manifest.
func (tx *Tx) count() (int64, error) {
	value, err := tx.Get(manifestBucket, countKey)
	n, _ := binary.Varint(value)
	return n, err
}

// saveCount updates the manifest. It is the last step of a transaction.
func (tx *Tx) saveCount() error {
	if tx.key == nil {
		return nil
	}
	n, err := tx.count()
	if err != nil {
		return err
	}
	return tx.Put(manifestBucket, countKey, binary.AppendVarint(nil, n+tx.added))
}
