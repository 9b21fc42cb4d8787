package auditlog

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
)

// pageBytes is the maximum number of bytes decoded per page, excluding its last record.
const pageBytes = 1 << 20

// query is a read request with its parsed filter.
type query struct {
	*auditpb.ReadAuditRequest
	filter audit.Filter
}

func (q query) covers(t time.Time) bool {
	return (q.GetSince() == nil || !t.Before(q.GetSince().AsTime())) && (q.GetUntil() == nil || !t.After(q.GetUntil().AsTime()))
}

func (q query) match(r *auditpb.Record) bool {
	return q.covers(r.GetTime().AsTime()) && q.filter.Match(r)
}

// read returns the page after a cursor. It merges the series by time.
func (l *Log) read(ctx context.Context, q query, cursor map[string]*auditpb.Position) (*auditpb.ReadAuditResponse, error) {
	page := &auditpb.ReadAuditResponse{Cursor: make(map[string]*auditpb.Position)}
	var scanners []*scanner
	for _, s := range l.series {
		sc := &scanner{files: s.files, covers: q.covers}
		defer sc.close()
		at, err := cursor[s.files.name], ctx.Err()
		if err == nil && len(cursor) == 0 && q.GetTail() > 0 {
			at, _, err = s.files.tail(ctx, q.GetTail(), q.match)
		}
		if err == nil {
			err = sc.start(at)
		}
		if err != nil {
			return nil, err
		}
		scanners = append(scanners, sc)
	}
	for remaining := pageBytes; ; {
		first := earliest(scanners)
		if page.More = first != nil; first == nil || remaining <= 0 {
			break
		}
		if remaining -= first.length; q.match(first.head) {
			page.Records = append(page.Records, first.head)
		}
		if err := first.advance(); err != nil {
			return nil, err
		}
	}
	for _, sc := range scanners {
		page.Cursor[sc.files.name] = &auditpb.Position{File: sc.number, Offset: sc.offset}
		page.Warnings = append(page.Warnings, sc.warnings...)
	}
	return page, nil
}

func earliest(scanners []*scanner) (first *scanner) {
	for _, sc := range scanners {
		if sc.head != nil && (first == nil || audit.Compare(sc.head, first.head) < 0) {
			first = sc
		}
	}
	return first
}

// scanner reads the records of one series.
type scanner struct {
	files  files
	covers func(time.Time) bool
	later  []uint64 // the files after this one

	file   *os.File
	reader *bufio.Reader
	// number and offset are the position of head, or of the next record to be written.
	number, offset uint64
	head           *auditpb.Record // nil at the end
	length         int             // length of head's line
	warnings       []string
}

// start reads the first record at a position. A nil position means the oldest record.
func (sc *scanner) start(at *auditpb.Position) (err error) {
	if sc.later, err = sc.files.list(); err != nil || len(sc.later) == 0 {
		return err
	}
	i, found := slices.BinarySearch(sc.later, at.GetFile())
	if found && at.GetOffset() <= uint64(sc.files.size(at.GetFile())) {
		sc.offset = at.GetOffset()
	} else if at.GetFile() > 0 {
		sc.warnRemoved(at.GetFile())
	}
	sc.later = sc.later[i%len(sc.later):] // wrap around if the cursor is past the newest file: the directory was emptied
	if err := sc.open(); err != nil {
		return err
	}
	return sc.advance()
}

// open seeks to sc.offset in the next file. A file that has been removed counts as empty.
func (sc *scanner) open() (err error) {
	sc.close()
	sc.number, sc.later = sc.later[0], sc.later[1:]
	if sc.file, err = os.Open(sc.files.path(sc.number)); errors.Is(err, fs.ErrNotExist) {
		sc.warnRemoved(sc.number)
		sc.reader = bufio.NewReader(io.MultiReader())
		return nil
	} else if err != nil {
		return err
	}
	sc.reader = bufio.NewReaderSize(sc.file, 32<<10)
	_, err = sc.file.Seek(int64(sc.offset), io.SeekStart)
	return err
}

func (sc *scanner) close() {
	if sc.file != nil {
		_ = sc.file.Close() // read-only
	}
}

// advance moves head to the next record in the requested time range.
func (sc *scanner) advance() error {
	for sc.head = nil; sc.head == nil; {
		sc.offset, sc.length = sc.offset+uint64(sc.length), 0
		line, length, err := sc.line()
		switch {
		case err == nil:
			sc.length = length
			if t, ok := timeOf(line); ok && !sc.covers(t) {
				continue
			}
			if sc.head = decode(line); sc.head == nil {
				sc.warnDamaged()
			}
		case !errors.Is(err, io.EOF):
			return err
		case len(sc.later) == 0:
			return nil // stop without a warning: an unterminated last line may still be being written
		default:
			if length > 0 {
				sc.warnDamaged()
			}
			sc.offset = 0
			if err := sc.open(); err != nil {
				return err
			}
		}
	}
	return nil
}

// line returns the next line and its length. It truncates a line that is too long to be a record.
func (sc *scanner) line() (line []byte, length int, err error) {
	for err = bufio.ErrBufferFull; errors.Is(err, bufio.ErrBufferFull); {
		var part []byte
		part, err = sc.reader.ReadSlice('\n')
		if length += len(part); len(line) <= maxLine {
			line = append(line, part...)
		}
	}
	return line, length, err
}

func (sc *scanner) warnDamaged() {
	sc.warn("%s has a damaged line, which is skipped", sc.number)
}

func (sc *scanner) warnRemoved(number uint64) {
	sc.warn("%s was removed while it was being read: records may be missing", number)
}

func (sc *scanner) warn(format string, number uint64) {
	if w := fmt.Sprintf(format, filepath.Base(sc.files.path(number))); !slices.Contains(sc.warnings, w) {
		sc.warnings = append(sc.warnings, w)
	}
}
