package auditlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/atomicfile"
	auditpb "github.com/muster/muster/proto/audit/v1"
)

// maxFile is the maximum file size in bytes. The limit is needed because files.tail reads an entire file into memory.
const maxFile = 4 << 20

// files manages the files of one series (one kind of audit record). The files are numbered from 1. Only the newest file
// grows. No file is renamed, truncated or kept open, so an operator may copy or remove any of them.
type files struct {
	dir, name string
	limit     int64 // total size limit, in bytes
}

func (f files) path(number uint64) string {
	return filepath.Join(f.dir, fmt.Sprintf("%s-%08d.jsonl", f.name, number))
}

// each returns the size at which a file is full.
func (f files) each() int64 { return min(f.limit/8, maxFile) }

// list returns the numbers of the files, oldest first.
func (f files) list() (numbers []uint64, err error) {
	entries, err := os.ReadDir(f.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		digits := strings.TrimSuffix(strings.TrimPrefix(e.Name(), f.name+"-"), ".jsonl")
		if n, err := strconv.ParseUint(digits, 10, 63); err == nil && n > 0 && filepath.Base(f.path(n)) == e.Name() {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// append writes lines durably and returns how many were written completely.
func (f files) append(lines [][]byte) (written int, err error) {
	for err == nil && written < len(lines) {
		var n int
		n, err = f.fill(lines[written:])
		written += n
	}
	return written, err
}

// fill writes as many lines as fit into one file, and at least one.
func (f files) fill(lines [][]byte) (written int, err error) {
	file, size, err := f.open(len(lines[0]))
	if err != nil {
		return 0, err
	}
	var data []byte
	if last := []byte{'\n'}; size > 0 {
		if _, err := file.ReadAt(last, size-1); err != nil || last[0] != '\n' {
			data = []byte{'\n'} // terminates a line torn by a crash or a full disk
		}
	}
	start := len(data)
	for i, line := range lines {
		if i > 0 && size+int64(len(data)+len(line)) > f.each() {
			break
		}
		data = append(data, line...)
	}
	n, err := file.Write(data)
	return bytes.Count(data[start:max(n, start)], []byte{'\n'}), errors.Join(err, file.Sync(), file.Close())
}

// open returns the newest file if that file has space for the given number of bytes. Otherwise it
// creates a new file.
func (f files) open(needed int) (file *os.File, size int64, err error) {
	numbers, err := f.list()
	if err != nil {
		return nil, 0, err
	}
	number := uint64(1)
	if len(numbers) > 0 {
		number = numbers[len(numbers)-1]
		if size = f.size(number); size > 0 && size+int64(needed) > f.each() {
			number, size = number+1, 0
		}
	}
	if size == 0 {
		if err := errors.Join(os.MkdirAll(f.dir, 0o700), f.trim(numbers, max(f.each(), int64(needed)))); err != nil {
			return nil, 0, err
		}
	}
	file, err = os.OpenFile(f.path(number), os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err == nil && size == 0 {
		_ = atomicfile.SyncDir(f.dir) // best effort to make the new name durable
	}
	return file, size, err
}

// size returns the size of a file, or 0 if it no longer exists.
func (f files) size(number uint64) int64 {
	info, err := os.Stat(f.path(number))
	if err != nil {
		return 0
	}
	return info.Size()
}

// trim removes the oldest files until a new file of the given size fits within the limit.
func (f files) trim(numbers []uint64, size int64) error {
	for _, number := range slices.Backward(numbers) {
		if size += f.size(number); size > f.limit {
			if err := os.Remove(f.path(number)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// tail returns the nth matching record from the end, and its position. Both are nil if fewer than n
// records match.
func (f files) tail(ctx context.Context, n uint32, match func(*auditpb.Record) bool) (*auditpb.Position, *auditpb.Record, error) {
	numbers, err := f.list()
	if err != nil {
		return nil, nil, err
	}
	for _, number := range slices.Backward(numbers) {
		data, err := os.ReadFile(f.path(number))
		if err := errors.Join(ctx.Err(), err); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, nil, err
		}
		for end := bytes.LastIndexByte(data, '\n'); end >= 0; {
			before := bytes.LastIndexByte(data[:end], '\n')
			if r := decode(data[before+1 : end]); r != nil && match(r) {
				if n--; n == 0 {
					return &auditpb.Position{File: number, Offset: uint64(before + 1)}, r, nil
				}
			}
			end = before
		}
	}
	return nil, nil, nil
}
