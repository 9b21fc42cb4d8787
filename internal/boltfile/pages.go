package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// The layout of bolt's pages (format 2; go.etcd.io/bbolt/internal/common), in host byte order. A
// header is followed by elements, which point at keys and values.
const (
	pageHeader   = 16 // id uint64, flags uint16, count uint16, overflow uint32
	elementSize  = 16 // branch: pos, key size uint32, page uint64; leaf: flags, pos, key size, value size uint32
	bucketHeader = 16 // root page uint64, sequence uint64; if root is 0, a page follows inline
	branchPage   = 1
	leafPage     = 2
	freelistPage = 16
	bucketFlag   = 1
	metaFreelist = pageHeader + 32 // offset of the freelist's page id in a meta page
	noFreelist   = 1<<64 - 1
)

// pageChecker checks the pages of a file. Bolt's own check is unsuitable: it follows references without
// validating them, so one flipped bit can make it crash or exhaust memory.
type pageChecker struct {
	file     io.ReaderAt
	pageSize uint64
	seen     []bool // by page id
}

// check checks a page and its descendants. The page's keys must be in the range [low, high). If high is nil, there is
// no upper limit.
func (t *pageChecker) check(id uint64, low, high []byte) error {
	page, err := t.read(id)
	if err == nil {
		err = t.checkElements(page, low, high)
	}
	if err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

// checkFreelist checks the header of a transaction's freelist, if the file stores one.
func (t *pageChecker) checkFreelist(txID uint64) error {
	var field [8]byte
	if _, err := t.file.ReadAt(field[:], int64(txID%2*t.pageSize+metaFreelist)); err != nil { // the meta pages alternate
		return err
	}
	id := binary.NativeEndian.Uint64(field[:])
	if id == noFreelist {
		return nil
	}
	page, err := t.read(id)
	if err == nil && binary.NativeEndian.Uint16(page[8:]) != freelistPage {
		return errors.New("its header is corrupt")
	}
	return err
}

// read returns a page together with its overflow pages.
func (t *pageChecker) read(id uint64) ([]byte, error) {
	if id >= uint64(len(t.seen)) {
		return nil, errors.New("it is beyond the end of the file")
	}
	var header [pageHeader]byte
	if _, err := t.file.ReadAt(header[:], int64(id*t.pageSize)); err != nil {
		return nil, err
	}
	end := id + 1 + uint32At(header[:], 12)
	if binary.NativeEndian.Uint64(header[:]) != id || end > uint64(len(t.seen)) {
		return nil, errors.New("its header is corrupt")
	}
	for i := id; i < end; i++ {
		if t.seen[i] {
			return nil, errors.New("it is used twice")
		}
		t.seen[i] = true
	}
	page := make([]byte, (end-id)*t.pageSize)
	_, err := t.file.ReadAt(page, int64(id*t.pageSize))
	return page, err
}

func (t *pageChecker) checkElements(page, low, high []byte) error {
	elements, err := parsePage(page)
	if err != nil {
		return err
	}
	for i, e := range elements {
		next := high
		if i+1 < len(elements) {
			next = elements[i+1].key
		}
		switch {
		case bytes.Compare(e.key, low) < 0 || next != nil && bytes.Compare(e.key, next) >= 0:
			err = errors.New("its keys are out of order")
		case e.branch:
			err = t.check(e.child, e.key, next)
		case e.bucket:
			err = t.checkBucket(e.value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *pageChecker) checkBucket(value []byte) error {
	if len(value) < bucketHeader {
		return errors.New("a bucket is truncated")
	}
	if root := binary.NativeEndian.Uint64(value); root != 0 {
		return t.check(root, nil, nil)
	}
	return t.checkElements(value[bucketHeader:], nil, nil)
}

// element either points to a child page or has a value, which may be a bucket.
type element struct {
	key, value     []byte
	child          uint64
	branch, bucket bool
}

func parsePage(page []byte) ([]element, error) {
	if len(page) < pageHeader {
		return nil, errors.New("it is truncated")
	}
	kind, count := binary.NativeEndian.Uint16(page[8:]), int(binary.NativeEndian.Uint16(page[10:]))
	if kind != leafPage && (kind != branchPage || count == 0) || pageHeader+count*elementSize > len(page) {
		return nil, errors.New("its header is corrupt")
	}
	elements := make([]element, count)
	for i := range elements {
		e, rest := &elements[i], page[pageHeader+i*elementSize:]
		var pos, keySize, valueSize uint64
		if e.branch = kind == branchPage; e.branch {
			pos, keySize, e.child = uint32At(rest, 0), uint32At(rest, 4), binary.NativeEndian.Uint64(rest[8:])
		} else {
			e.bucket, pos, keySize, valueSize = uint32At(rest, 0)&bucketFlag != 0, uint32At(rest, 4), uint32At(rest, 8), uint32At(rest, 12)
		}
		if keySize == 0 || pos+keySize+valueSize > uint64(len(rest)) {
			return nil, fmt.Errorf("element %d points outside of it", i)
		}
		e.key, e.value = rest[pos:][:keySize], rest[pos+keySize:][:valueSize]
	}
	return elements, nil
}

func uint32At(b []byte, offset int) uint64 { return uint64(binary.NativeEndian.Uint32(b[offset:])) }
