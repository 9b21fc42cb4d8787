package proxyservice

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"time"

	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

const (
	// maxLine exceeds the longest entry. Longer lines are skipped.
	maxLine = 64 << 10
	// maxScan is the number of bytes after which a page ends, even if few entries have matched.
	maxScan = 16 << 20
	// tailChunk is the number of bytes that readLast reads at a time.
	tailChunk = 1 << 20
)

// scan calls visit for each complete line from an offset on, with the offset after that line, until visit returns false.
func (l *accessLog) scan(offset int64, visit func(line []byte, end int64) bool) error {
	for in := bufio.NewReaderSize(io.NewSectionReader(l, offset, l.size-offset), maxLine); ; {
		line, err := in.ReadSlice('\n')
		offset += int64(len(line))
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read the access log: %w", err)
		case !visit(line, offset):
			return nil
		}
	}
}

// search returns the offset of the first entry that is not before a time. Entries are in the order of their ends.
func (l *accessLog) search(since time.Time) int64 {
	return int64(sort.Search(int(l.size), func(offset int) bool {
		isLate := true
		_ = l.scan(int64(offset), func(line []byte, _ int64) bool { // the read that follows reports an error
			e := parseEntry(line)
			isLate = e == nil || !e.GetAt().AsTime().Before(since)
			return e == nil
		})
		return isLate
	}))
}

// endAt returns the offset after the last entry that is not after a time.
func (l *accessLog) endAt(until time.Time) int64 {
	end := l.search(until.Add(1))
	if end == 0 {
		return 0
	}
	// search may return an offset inside that entry's line.
	_ = l.scan(end-1, func(_ []byte, next int64) bool { // the read that follows reports an error
		end = next
		return false
	})
	return end
}

// readNext returns a page of the matching entries from an offset on.
func (l *accessLog) readNext(filter *routestatspb.ReadAccessLogRequest, start int64, limit int) (*routestatspb.ReadAccessLogResponse, error) {
	resp, end := &routestatspb.ReadAccessLogResponse{Start: l.cursorAt(start)}, start
	err := l.scan(start, func(line []byte, next int64) bool {
		if resp.More = len(resp.GetEntries()) == limit || end-start >= maxScan; resp.GetMore() {
			return false
		}
		if e := selectEntry(filter, line); e != nil {
			e.Next = l.cursorAt(next)
			resp.Entries = append(resp.Entries, e)
		}
		end = next
		return true
	})
	resp.End = l.cursorAt(end)
	return resp, err
}

// readLast returns the last matching entries that are not before an offset.
func (l *accessLog) readLast(ctx context.Context, filter *routestatspb.ReadAccessLogRequest, start int64, tail int) (*routestatspb.ReadAccessLogResponse, error) {
	end, err := l.lastLineEnd()
	if err != nil {
		return nil, err
	}
	resp := &routestatspb.ReadAccessLogResponse{End: l.cursorAt(end)}
	for chunk := make([]byte, tailChunk); end > start && len(resp.GetEntries()) < tail && ctx.Err() == nil; {
		from := max(start, end-tailChunk)
		data := chunk[:end-from]
		if _, err := l.ReadAt(data, from); err != nil {
			return nil, fmt.Errorf("read the access log: %w", err)
		}
		for len(data) > 0 && len(resp.GetEntries()) < tail {
			at := bytes.LastIndexByte(data[:len(data)-1], '\n') + 1
			if at == 0 && from > start && len(data) < tailChunk {
				break // the line starts in the previous chunk
			}
			if e := selectEntry(filter, data[at:]); e != nil {
				e.Next = l.cursorAt(end)
				resp.Entries = append(resp.Entries, e)
			}
			data, end = data[:at], from+int64(at)
		}
	}
	slices.Reverse(resp.GetEntries())
	resp.Start = l.cursorAt(end)
	return resp, ctx.Err()
}

// lastLineEnd returns the end of the log, without a line that is being written.
func (l *accessLog) lastLineEnd() (end int64, err error) {
	end = max(0, l.size-maxLine)
	err = l.scan(end, func(_ []byte, next int64) bool {
		end = next
		return true
	})
	return end, err
}
