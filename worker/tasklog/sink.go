package tasklog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// sink writes the log files of one task.
type sink struct {
	dir     string
	maxSize int64
	keep    int

	file       *os.File // nil while no file is writable
	number     uint64
	size       int64
	pipes      int    // streams that have not ended
	lastLogged string // last logged storage error

	// inherited is the size of the file in bytes when it was opened. written is the number of records
	// added since.
	inherited int64
	written   uint64
}

func newSink(stateDir, taskID string, l Limits) *sink {
	return &sink{dir: TaskDir(stateDir, taskID), maxSize: l.MaxSize, keep: l.MaxFiles}
}

// begin reopens the task's newest file, or creates the first.
func (s *sink) begin() error {
	if s.keep == NoFiles {
		return nil
	}
	if err := os.MkdirAll(s.dir, 0o750); err != nil {
		return fmt.Errorf("create log directory: %w", err)
	}
	// If the task's start was retried, its log is no longer ended.
	if err := os.Remove(filepath.Join(s.dir, endName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("reopen logs: %w", err)
	}
	numbers, err := files(s.dir)
	if err != nil {
		return fmt.Errorf("list logs: %w", err)
	}
	s.number = 1
	if len(numbers) > 0 {
		s.number = numbers[len(numbers)-1]
	}
	return s.open()
}

// open opens the file s.number. If an earlier logger died in the middle of a record, open
// terminates that record so that the next one starts on a new line.
func (s *sink) open() error {
	f, err := os.OpenFile(filePath(s.dir, s.number), os.O_APPEND|os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	stat, err := f.Stat()
	if err != nil {
		return errors.Join(fmt.Errorf("open log: %w", err), f.Close())
	}
	size := stat.Size()
	var last [1]byte
	if _, err := f.ReadAt(last[:], size-1); err == nil && last[0] != '\n' {
		if _, err := f.Write([]byte{'\n'}); err != nil {
			return errors.Join(fmt.Errorf("terminate a torn record: %w", err), f.Close())
		}
		size++
	}
	s.file, s.size, s.inherited, s.written = f, size, size, 0
	return nil
}

// write appends complete records. A failure may leave a partial record, so the next write reopens
// the file.
func (s *sink) write(records []byte) error {
	if s.keep == NoFiles {
		return nil
	}
	if s.file == nil {
		if err := s.begin(); err != nil {
			return lossError{err, records}
		}
	}
	if rest, err := s.append(records); err != nil {
		_ = s.file.Close()
		s.file = nil
		return lossError{err, rest}
	}
	return nil
}

// append appends complete records, rotating when the file is full. It returns the bytes that it did not write.
func (s *sink) append(records []byte) (rest []byte, err error) {
	for len(records) > 0 {
		n := fit(records, s.maxSize-s.size)
		if n == 0 && s.size > 0 {
			if err := s.rotate(); err != nil {
				return records, err
			}
			continue
		}
		if n == 0 {
			// The record exceeds the file size limit, so it gets its own file.
			n = bytes.IndexByte(records, '\n') + 1
		}
		written, err := s.file.Write(records[:n])
		s.size += int64(written)
		if err != nil {
			return records[written:], err
		}
		s.written += uint64(bytes.Count(records[:n], []byte("\n")))
		records = records[n:]
	}
	return nil, nil
}

// fit returns the length of the longest run of complete records that fits in the remaining bytes.
func fit(records []byte, remaining int64) int {
	if int64(len(records)) <= remaining {
		return len(records)
	}
	return bytes.LastIndexByte(records[:max(0, remaining)], '\n') + 1
}

// rotate switches to the next file and deletes the oldest files beyond the limit.
func (s *sink) rotate() error {
	inherited, err := countRecords(io.NewSectionReader(s.file, 0, s.inherited))
	if err != nil {
		return err
	}
	old, number := s.file, s.number
	s.number += inherited + s.written
	if err := s.open(); err != nil {
		s.number = number
		return err
	}
	_ = old.Close()
	numbers, err := files(s.dir)
	if err != nil {
		return err
	}
	for _, n := range numbers[:max(0, len(numbers)-s.keep)] {
		if err := os.Remove(filePath(s.dir, n)); err != nil {
			return err
		}
	}
	return nil
}

func countRecords(r io.Reader) (count uint64, err error) {
	var buf [16 << 10]byte
	for {
		n, err := r.Read(buf[:])
		count += uint64(bytes.Count(buf[:n], []byte("\n")))
		if errors.Is(err, io.EOF) {
			return count, nil
		}
		if err != nil {
			return 0, fmt.Errorf("count the records of a log: %w", err)
		}
	}
}

// end marks the log as ended and closes the file.
func (s *sink) end() error {
	err := markEnded(s.dir)
	if s.file != nil {
		err = errors.Join(err, s.file.Close())
	}
	return err
}

// markEnded creates the marker file that stops followers.
func markEnded(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, endName), os.O_CREATE|os.O_WRONLY, 0o640)
	if errors.Is(err, os.ErrNotExist) {
		return nil // the logs were deleted
	}
	if err != nil {
		return fmt.Errorf("mark the end of logs: %w", err)
	}
	return f.Close()
}
