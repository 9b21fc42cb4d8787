package tasklog

import (
	"context"
	"errors"
	"io"
	"path/filepath"

	logspb "github.com/muster/muster/proto/logs/v1"
)

// A batch ends with the record that reaches one of these limits.
const (
	batchRecords = 500
	batchBytes   = 128 << 10
)

// Cursor reads one log in batches, for a consumer that stores its position and must detect missed
// records. It is not safe for concurrent use.
type Cursor struct {
	records  scanner
	notifier *notifier
	watch    *subscription
}

// Batch is the next part of a log.
type Batch struct {
	// Messages have time, stream and data set.
	Messages []*logspb.LogMessage
	// Missed counts the records that were rotated away before they were read.
	Missed uint64
	// End is the position after the batch.
	End Position
	// More is true if the batch is full and more records may be available.
	More bool
	// Idle is true if all records are read and the container is not running.
	Idle bool
}

// Cursor returns a cursor at a position in the log of a task. It must be closed.
func (r *Reader) Cursor(taskID string, at Position) *Cursor {
	return &Cursor{records: scanner{dir: TaskDir(r.StateDir, taskID), at: at}, notifier: &r.notifier}
}

// Next returns the next batch, which may be empty. After an error, the cursor can only be closed.
func (c *Cursor) Next() (Batch, error) {
	// Check for the end marker before reading, so that everything written before the end marker is read.
	ended := exists(filepath.Join(c.records.dir, endName))
	b := Batch{End: c.records.at, More: true}
	for size := 0; b.More && size < batchBytes && len(b.Messages) < batchRecords; {
		expected := b.End.Records
		record, err := c.records.next()
		switch {
		case errors.Is(err, io.EOF):
			b.More, b.Idle = false, ended || c.records.at.File == 0
		case err != nil:
			return Batch{}, err
		default:
			expected++
			size += len(record)
			if m, err := parseRecord(record); err == nil { // a record that does not parse was torn by a crash
				b.Messages = append(b.Messages, m)
			}
		}
		b.End = c.records.at
		b.Missed += max(b.End.Records, expected) - expected
	}
	if b.Idle {
		c.records.close()
	}
	return b, nil
}

// Wait returns when there may be more to read, or when ctx is done. The directory
// of the log must exist.
func (c *Cursor) Wait(ctx context.Context) (err error) {
	if c.watch == nil {
		// Start the watch and return without waiting, because records may have been written before the watch started.
		c.watch, err = c.notifier.subscribe(c.records.dir)
		return err
	}
	c.watch.wait(ctx)
	return nil
}

// Close frees the cursor.
func (c *Cursor) Close() {
	c.records.close()
	if c.watch != nil {
		_ = c.watch.close()
	}
}
