// Package storage keeps raft's log, vote and snapshots in a directory, sealed with the node's data key. Without a key
// the files have exactly the formats of hashicorp/raft-boltdb and raft's FileSnapshotStore. State format 1 uses these
// unsealed files.
package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/seal"
	"github.com/muster/muster/internal/sealdb"
)

const (
	bucketEntries = "logs" // in msgpack, by big-endian index
	bucketStable  = "conf" // term and vote
)

// Log stores the log, the term and the vote. Each entry is sealed as a unit and bound to its index.
type Log struct {
	*sealdb.DB
	msgpack codec.MsgpackHandle
}

var (
	_ raft.LogStore    = (*Log)(nil)
	_ raft.StableStore = (*Log)(nil)
)

// OpenLog opens or creates the file at path. Errors are those of [sealdb.Open].
func OpenLog(path string, keys *seal.Keyring) (*Log, error) {
	db, err := sealdb.Open(path, keys)
	if err != nil {
		return nil, err
	}
	l := &Log{DB: db}
	l.msgpack.TimeNotBuiltin = true // same time encoding as raft-boltdb
	return l, nil
}

func encodeNumber(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// decodeNumber returns 0 for empty input.
func decodeNumber(b []byte) (uint64, error) {
	switch len(b) {
	case 0:
		return 0, nil
	case 8:
		return binary.BigEndian.Uint64(b), nil
	}
	return 0, fmt.Errorf("a number in the raft log has %d bytes", len(b))
}

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (index uint64, err error) {
	err = l.View(func(tx *sealdb.Tx) error {
		first, _ := tx.Bounds(bucketEntries)
		index, err = decodeNumber([]byte(first))
		return err
	})
	return index, err
}

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (index uint64, err error) {
	err = l.View(func(tx *sealdb.Tx) error {
		_, last := tx.Bounds(bucketEntries)
		index, err = decodeNumber([]byte(last))
		return err
	})
	return index, err
}

func (l *Log) get(bucket string, key []byte) (value []byte, err error) {
	err = l.View(func(tx *sealdb.Tx) error {
		value, err = tx.Get(bucket, string(key))
		return err
	})
	return value, err
}

// GetLog implements raft.LogStore.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	value, err := l.get(bucketEntries, encodeNumber(index))
	if err != nil {
		return err
	}
	if value == nil {
		return raft.ErrLogNotFound
	}
	return codec.NewDecoderBytes(value, &l.msgpack).Decode(entry)
}

// hasRange reports whether all entries from first to last can be read.
func (l *Log) hasRange(first, last uint64) bool {
	for i := first; i <= last; i++ {
		if l.GetLog(i, new(raft.Log)) != nil {
			return false
		}
	}
	return true
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	return l.Update(func(tx *sealdb.Tx) error {
		for _, e := range entries {
			var value []byte
			if err := codec.NewEncoderBytes(&value, &l.msgpack).Encode(e); err != nil {
				return err
			}
			if err := tx.Put(bucketEntries, string(encodeNumber(e.Index)), value); err != nil {
				return err
			}
		}
		return nil
	})
}

// DeleteRange implements raft.LogStore.
func (l *Log) DeleteRange(first, last uint64) error {
	return l.Update(func(tx *sealdb.Tx) error {
		return tx.DeleteRange(bucketEntries, string(encodeNumber(first)), string(encodeNumber(last)))
	})
}

// Get implements raft.StableStore.
func (l *Log) Get(key []byte) ([]byte, error) { return l.get(bucketStable, key) }

// Set implements raft.StableStore.
func (l *Log) Set(key, value []byte) error {
	return l.Update(func(tx *sealdb.Tx) error { return tx.Put(bucketStable, string(key), value) })
}

// GetUint64 implements raft.StableStore.
func (l *Log) GetUint64(key []byte) (uint64, error) {
	value, err := l.Get(key)
	if err != nil {
		return 0, err
	}
	return decodeNumber(value)
}

// SetUint64 implements raft.StableStore.
func (l *Log) SetUint64(key []byte, n uint64) error { return l.Set(key, encodeNumber(n)) }
