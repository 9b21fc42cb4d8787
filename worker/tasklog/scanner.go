package tasklog

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"math"
	"os"
)

// Position is a place between two records of a log. The zero value is its beginning.
type Position struct {
	// File is the number of the file, Offset the byte in it.
	File   uint64
	Offset int64
	// Records is the number of records before the position, including those in deleted files.
	Records uint64
}

func (p Position) before(q Position) bool {
	return cmp.Or(cmp.Compare(p.File, q.File), cmp.Compare(p.Offset, q.Offset)) < 0
}

// endOf returns the end of the log in dir. If the end cannot be determined, it returns a position beyond the
// end of any log.
func endOf(dir string) Position {
	if numbers, _ := files(dir); len(numbers) > 0 {
		newest := numbers[len(numbers)-1]
		if info, err := os.Stat(filePath(dir, newest)); err == nil {
			return Position{File: newest, Offset: info.Size()}
		}
	}
	return Position{File: math.MaxUint64}
}

// scanner reads the records of one log, file after file. It opens files as it needs
// them, and can be used again after close.
type scanner struct {
	dir string
	at  Position // after the last record returned

	file  *os.File
	lines *bufio.Reader
	// torn is the beginning of a record that is being written.
	torn []byte
	// following is the number of the next file, or 0 until that file has been found.
	following uint64
}

// next returns the next record without its newline, valid until the next call.
// io.EOF means that there is none yet.
func (s *scanner) next() ([]byte, error) {
	for {
		record, err := s.nextInFile()
		if !errors.Is(err, io.EOF) {
			return record, err
		}
		if s.following > 0 {
			s.close()
			s.at, s.following = Position{File: s.following, Records: s.following - 1}, 0
			continue
		}
		// A file is complete only once the next file exists. After finding the next file, read the current one to its
		// end again, because it may have grown in the meantime.
		if s.following, err = fileAfter(s.dir, s.at.File); err != nil {
			return nil, err
		}
	}
}

// fileAfter returns the number of the file after the given one, or io.EOF.
func fileAfter(dir string, number uint64) (uint64, error) {
	numbers, err := files(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	for _, n := range numbers {
		if n > number {
			return n, nil
		}
	}
	return 0, io.EOF
}

func (s *scanner) nextInFile() ([]byte, error) {
	if s.file == nil {
		if err := s.open(); err != nil {
			return nil, err
		}
	}
	for {
		line, err := s.lines.ReadSlice('\n')
		s.torn = append(s.torn, line...)
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if err != nil {
			return nil, err
		}
		record := s.torn
		s.torn = s.torn[:0]
		s.at.Offset += int64(len(record))
		s.at.Records++
		return record[:len(record)-1], nil
	}
}

// open opens the scanner's current file. It returns io.EOF if the file was rotated away.
func (s *scanner) open() error {
	file, err := os.Open(filePath(s.dir, s.at.File))
	if errors.Is(err, os.ErrNotExist) {
		return io.EOF
	}
	if err != nil {
		return err
	}
	if _, err := file.Seek(s.at.Offset, io.SeekStart); err != nil {
		return errors.Join(err, file.Close())
	}
	s.file, s.lines = file, bufio.NewReaderSize(file, 32<<10)
	return nil
}

func (s *scanner) close() {
	if s.file != nil {
		_ = s.file.Close()
	}
	s.file, s.lines, s.torn = nil, nil, nil
}
