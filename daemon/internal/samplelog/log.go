// Package samplelog records a node's services, routes, volumes and disks once a minute, keeps the samples on disk for a
// week, and serves them. See DESIGN.md.
package samplelog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/api/samples"
)

const (
	// keptHours is the number of different hours whose files are kept: a week, and the current hour.
	keptHours = int(samples.Retention/time.Hour) + 1
	// maxBytes limits the size of all files, and maxFileBytes the part of a file that is read.
	maxBytes, maxFileBytes = 500_000_000, 64 << 20
	// maxUnwritten limits the memory of the records that wait for disk space.
	maxUnwritten = 16 << 20
	// maxReaders limits the concurrent reads, and so their memory.
	maxReaders = 2
	// nameFormat has the sequence number and the Unix hour of a file.
	nameFormat = "%d-%d.samples"
)

// Log is the directory of a node's samples. It is safe for concurrent use.
type Log struct {
	dir     string
	readers chan struct{}

	mu sync.Mutex
	// open has the files with unwritten records, oldest first, and ends with the current file.
	open []*openFile
}

// file identifies a file. Sequence numbers are in the order of creation, whatever the clock has done.
type file struct {
	sequence, hour int64
}

func (f file) name() string { return fmt.Sprintf(nameFormat, f.sequence, f.hour) }

// openFile is a file of this process. Its content is the written bytes, followed by the unwritten ones.
type openFile struct {
	file
	encoder
	written   int64
	unwritten []byte
}

// New returns the log in a directory, which need not exist.
func New(dir string) *Log { return &Log{dir: dir, readers: make(chan struct{}, maxReaders)} }

func (l *Log) path(f file) string { return filepath.Join(l.dir, f.name()) }

// append adds a record. If mayWrite is false or the write fails, the record stays in memory until a later call.
func (l *Log) append(r record, mayWrite bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = slices.DeleteFunc(l.open, func(f *openFile) bool { return !l.isIntact(f) })
	if hour := r.minute.Unix() / 3600; len(l.open) == 0 || l.open[len(l.open)-1].hour != hour {
		l.rotate(hour)
	}
	current := l.open[len(l.open)-1]
	current.unwritten = current.appendFrame(current.unwritten, r)
	var unwritten int
	var err error
	for _, f := range l.open {
		if mayWrite && err == nil {
			err = l.write(f)
		}
		unwritten += len(f.unwritten)
	}
	l.open = slices.DeleteFunc(l.open, func(f *openFile) bool { return f != current && len(f.unwritten) == 0 })
	if unwritten > maxUnwritten {
		l.open = slices.Delete(l.open, 0, 1)
	}
	return err
}

// isIntact reports whether a file still has the size that this process gave it. Otherwise it cannot be continued.
func (l *Log) isIntact(f *openFile) bool {
	if info, err := os.Stat(l.path(f.file)); err == nil {
		return info.Size() == f.written
	}
	return f.written == 0
}

// rotate starts a file and deletes the oldest ones. It counts the recorded hours instead of comparing them with the
// clock, so that a wrong clock deletes nothing.
func (l *Log) rotate(hour int64) {
	files, next := l.list(), file{hour: hour}
	if len(files) > 0 {
		next.sequence = files[len(files)-1].sequence + 1
	}
	l.open = append(l.open, &openFile{file: next})
	hours := map[int64]bool{hour: true}
	var bytes int64
	for _, f := range slices.Backward(files) {
		hours[f.hour] = true
		if info, err := os.Stat(l.path(f)); err == nil {
			bytes += min(info.Size(), maxFileBytes)
		}
		if len(hours) > keptHours || bytes > maxBytes {
			_ = os.Remove(l.path(f)) // the next rotation tries again
		}
	}
}

// list returns the files on disk and in memory, oldest first. An unreadable directory has none. l must be locked.
func (l *Log) list() (files []file) {
	entries, _ := os.ReadDir(l.dir)
	for _, e := range entries {
		var f file
		if _, err := fmt.Sscanf(e.Name(), nameFormat, &f.sequence, &f.hour); err == nil && f.name() == e.Name() {
			files = append(files, f)
		}
	}
	for _, f := range l.open {
		files = append(files, f.file)
	}
	slices.SortFunc(files, func(a, b file) int { return cmp.Or(cmp.Compare(a.sequence, b.sequence), cmp.Compare(a.hour, b.hour)) })
	return slices.Compact(files)
}

// write does not sync, because a power cut may cost the last minute.
func (l *Log) write(f *openFile) error {
	if len(f.unwritten) == 0 {
		return nil
	}
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return err
	}
	out, err := os.OpenFile(l.path(f.file), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	n, err := out.Write(f.unwritten)
	f.written += int64(n)
	f.unwritten = slices.Clone(f.unwritten[n:])
	return errors.Join(err, out.Close())
}

// filesIn returns the files that overlap a period, oldest first.
func (l *Log) filesIn(p samples.Period) []file {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(l.list(), func(f file) bool { return f.hour < p.Start.Unix()/3600 || f.hour > p.End.Unix()/3600 })
}

// content returns the readable part of a file.
func (l *Log) content(f file) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	data := readFile(l.path(f))
	if i := slices.IndexFunc(l.open, func(o *openFile) bool { return o.file == f }); i >= 0 {
		data = append(data, l.open[i].unwritten...)
	}
	return data
}

func readFile(path string) []byte {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	in, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer in.Close()
	data := make([]byte, min(info.Size(), maxFileBytes))
	n, _ := io.ReadFull(in, data)
	return data[:n]
}
