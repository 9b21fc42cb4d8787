package delta

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"os"
)

// key is a property by which a record of an index is looked up.
type key struct {
	kind  keyKind
	value string
}

type keyKind int

const (
	byName keyKind = iota
	byInode
	byAnchor
	byClaim // present if a file of the new version uses the object
)

// table is a hash table of fixed capacity in a temporary file, so that memory does not grow with the number of files.
// It stores only 64-bit hashes of the keys. After an error, it finds nothing.
type table struct {
	file  *os.File
	slots uint64
	seed  maphash.Seed
	err   error
}

const slotSize = 16

func newTable(dir string, capacity int64) (*table, error) {
	f, err := os.CreateTemp(dir, "")
	if err != nil {
		return nil, err
	}
	t := &table{file: f, slots: uint64(capacity*3/2 + 1), seed: maphash.MakeSeed()}
	t.err = os.Remove(f.Name())
	t.err = cmp.Or(t.err, f.Truncate(int64(t.slots)*slotSize))
	return t, nil
}

// hash never returns zero, which marks a free slot.
func (t *table) hash(k key) uint64 { return max(1, maphash.Comparable(t.seed, k)) }

// probe returns the offset of the slot that has the hash, or else of the free slot for it.
func (t *table) probe(hash uint64) (offset, value int64, found bool) {
	var slot [slotSize]byte
	for i := hash % t.slots; t.err == nil; i = (i + 1) % t.slots {
		offset = int64(i) * slotSize
		_, t.err = t.file.ReadAt(slot[:], offset)
		if stored := binary.BigEndian.Uint64(slot[:]); stored == hash || stored == 0 {
			return offset, int64(binary.BigEndian.Uint64(slot[8:])), stored == hash
		}
	}
	return 0, 0, false
}

func (t *table) get(k key) (value int64, found bool) {
	_, value, found = t.probe(t.hash(k))
	return value, found
}

func (t *table) put(k key, value int64) {
	hash := t.hash(k)
	if offset, _, _ := t.probe(hash); t.err == nil {
		var slot [slotSize]byte
		binary.BigEndian.PutUint64(slot[:], hash)
		binary.BigEndian.PutUint64(slot[8:], uint64(value))
		_, t.err = t.file.WriteAt(slot[:], offset)
	}
}
