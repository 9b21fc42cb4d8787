package tasklog

import (
	"bytes"
	"errors"
	"slices"

	"github.com/muster/muster/proto/loggrep"
	logspb "github.com/muster/muster/proto/logs/v1"
)

const (
	// maxGrepLine is the maximum number of bytes that are matched as one line. A longer line is split, and
	// splitMark is inserted at each cut.
	maxGrepLine, splitMark = 1 << 20, "[...]"
	// maxPieces is how many pieces of a line are matched together.
	maxPieces = maxGrepLine / maxLine
	// progressBytes is how many bytes are searched between progress messages.
	progressBytes = 64 << 10
)

// grep selects the lines that match a pattern. The pieces of a line are matched together, so either all or
// none of them are selected.
type grep struct {
	pattern loggrep.Pattern
	// from is the position at which the first selectable line ends. Earlier lines are not selected.
	from Position
	// buffered holds the pieces of unfinished lines, by stream.
	buffered [stderr + 1][]*logspb.LogMessage
	// split is true for a stream if its buffered pieces continue a line that was split.
	split [stderr + 1]bool
}

// add processes a message that ends at the given position. If the message completes a selected line, add
// returns that line's messages. They are valid until the next call.
func (g *grep) add(m *logspb.LogMessage, end Position) []*logspb.LogMessage {
	stream := m.GetStream()
	g.buffered[stream] = append(g.buffered[stream], m)
	if !bytes.HasSuffix(m.GetData(), []byte("\n")) && len(g.buffered[stream]) < maxPieces {
		return nil
	}
	return g.finish(stream, end)
}

// finish ends the line of a stream, and returns its messages if it is selected.
func (g *grep) finish(stream logspb.LogMessage_Stream, end Position) []*logspb.LogMessage {
	pieces := g.buffered[stream]
	g.buffered[stream] = pieces[:0]
	if len(pieces) == 0 {
		return nil
	}
	first, last, continued := pieces[0], pieces[len(pieces)-1], g.split[stream]
	g.split[stream] = len(pieces) == maxPieces && !bytes.HasSuffix(last.GetData(), []byte("\n"))
	if end.before(g.from) {
		return nil
	}
	var line []byte
	for _, m := range pieces {
		line = append(line, m.GetData()...)
	}
	if !g.pattern.Match(line) {
		return nil
	}
	if continued {
		first.Data = slices.Concat([]byte(splitMark), first.GetData())
	}
	if g.split[stream] {
		last.Data = slices.Concat(last.GetData(), []byte(splitMark+"\n"))
	}
	return pieces
}

// seekMatches makes the follower select only the last n matching lines and later ones. It finds the positions of those
// lines in a separate pass over the log. A single pass would have to buffer the lines themselves, which could use as
// much memory as the entire log.
func (f *follower) seekMatches(n int64) error {
	search := grep{pattern: f.grep.pattern}
	var last []Position
	err := f.scan(func(m *logspb.LogMessage) error {
		if search.add(m, f.records.at) != nil {
			last = append(last, f.records.at)
			last = last[max(0, int64(len(last))-n):]
		}
		return nil
	})
	if err != nil && !errors.Is(err, errUntil) {
		return err
	}
	f.grep.from = f.records.at
	if len(last) > 0 {
		f.grep.from = last[0]
	}
	f.records.close()
	f.records = scanner{dir: f.dir}
	return nil
}

// progress counts searched bytes and periodically emits a message without data, so that a long
// search is not mistaken for a hung node.
func (f *follower) progress(n int) error {
	if f.grep == nil || f.caughtUp {
		return nil
	}
	if f.searched += n; f.searched < progressBytes {
		return nil
	}
	f.searched = 0
	return f.emit(&logspb.LogMessage{TaskId: f.taskID})
}
