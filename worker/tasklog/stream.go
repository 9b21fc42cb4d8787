package tasklog

import (
	"bytes"
	"time"

	logspb "github.com/muster/muster/proto/logs/v1"
)

// splitter splits one output stream of a task into records.
type splitter struct {
	stream logspb.LogMessage_Stream
	// rest is the start of an unterminated line, shorter than maxLine.
	rest []byte
}

// split converts data to records and appends them to out. The records' timestamps are a nanosecond apart, so that an
// interrupted reader can use a timestamp to resume at any record.
func (s *splitter) split(out []byte, at time.Time, data []byte) []byte {
	for ; len(data) > 0; at = at.Add(time.Nanosecond) {
		end := bytes.IndexByte(data, '\n')
		remaining := maxLine - len(s.rest)
		switch {
		case end >= 0 && end <= remaining:
			out = s.record(out, at, fullLine, data[:end])
			data = data[end+1:]
		case len(data) < remaining:
			s.rest = append(s.rest, data...)
			return out
		default:
			out = s.record(out, at, piece, data[:remaining])
			data = data[remaining:]
		}
	}
	return out
}

// finish appends the buffered partial line, if any, as a piece. It is called when the stream ends, the line has waited
// too long for its newline, or the logger stops.
func (s *splitter) finish(out []byte, at time.Time) []byte {
	if len(s.rest) == 0 {
		return out
	}
	return s.record(out, at, piece, nil)
}

// record appends a record whose text is s.rest followed by the given bytes.
func (s *splitter) record(out []byte, at time.Time, flag byte, more []byte) []byte {
	if len(s.rest) == 0 {
		return appendRecord(out, at, s.stream, flag, more)
	}
	out = appendRecord(out, at, s.stream, flag, append(s.rest, more...))
	// Most tasks write complete lines, so free the buffer rather than keep one for every stream.
	s.rest = nil
	return out
}
