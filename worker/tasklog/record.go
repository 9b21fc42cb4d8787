package tasklog

import (
	"bytes"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	logspb "github.com/muster/muster/proto/logs/v1"
)

// A record is one line of a log file. It uses the Kubernetes CRI log format, so it can be read
// without muster:
//
//	2026-11-24T08:15:00.000000000Z stdout F text
//
// F ends a line of output; P is a partial line that continues or was never terminated. The prefix
// before the text has the same length in every record.
const (
	timeFormat = "2006-01-02T15:04:05.000000000Z"
	flagAt     = len(timeFormat) + len(" stdout ")
	headLen    = flagAt + len("F ")
	fullLine   = 'F'
	piece      = 'P'
)

// maxLine is the longest piece of text in a record; longer lines are split.
const maxLine = 16 << 10

// appendRecord appends a record to b.
func appendRecord(b []byte, at time.Time, stream logspb.LogMessage_Stream, flag byte, text []byte) []byte {
	b = at.UTC().AppendFormat(b, timeFormat)
	if stream == stderr {
		b = append(b, " stderr "...)
	} else {
		b = append(b, " stdout "...)
	}
	b = append(b, flag, ' ')
	b = append(b, text...)
	return append(b, '\n')
}

// parseRecord reads a record without its final newline. The message's data
// ends in a newline where the task's line ended.
func parseRecord(line []byte) (*logspb.LogMessage, error) {
	if len(line) < headLen {
		return nil, fmt.Errorf("record of %d bytes is too short", len(line))
	}
	at, err := recordTime(line)
	if err != nil {
		return nil, err
	}
	data := append(make([]byte, 0, len(line)-headLen+1), line[headLen:]...) // with room for the newline
	m := &logspb.LogMessage{At: timestamppb.New(at), Stream: stdout, Data: data}
	if bytes.HasPrefix(line[len(timeFormat):], []byte(" stderr ")) {
		m.Stream = stderr
	}
	if line[flagAt] == fullLine {
		m.Data = append(m.Data, '\n')
	}
	return m, nil
}

// recordTime reads when a record was written.
func recordTime(line []byte) (time.Time, error) {
	// Parse with RFC3339Nano instead of timeFormat. The timestamps are valid RFC 3339, and package time parses that
	// layout several times faster than other layouts.
	at, err := time.Parse(time.RFC3339Nano, string(line[:min(len(line), len(timeFormat))]))
	if err != nil {
		return at, fmt.Errorf("record: %w", err)
	}
	return at, nil
}

func isPiece(line []byte) bool { return len(line) >= headLen && line[flagAt] == piece }

// inRange reports whether a record is in the time range that o requests. A record that was torn by a crash
// is outside every range.
func inRange(line []byte, o *logspb.LogOptions) bool {
	if o.GetSince() == nil && o.GetUntil() == nil {
		return true // no time range
	}
	at, err := recordTime(line)
	return err == nil && !early(at, o) && !late(at, o)
}

// early and late report whether a time is before or after the range that o requests.
func early(at time.Time, o *logspb.LogOptions) bool {
	return o.GetSince() != nil && at.Before(o.GetSince().AsTime())
}

func late(at time.Time, o *logspb.LogOptions) bool {
	return o.GetUntil() != nil && at.After(o.GetUntil().AsTime())
}
