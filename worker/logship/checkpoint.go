package logship

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/worker/logship/driver"
	"github.com/muster/muster/worker/tasklog"
)

// checkpointName is the name of the checkpoint file next to a container's log.
const checkpointName = "delivered"

// checkpoint records how far a log has been delivered. Its size is fixed, so it can be overwritten in place with one
// write, even on a full disk.
type checkpoint struct {
	At             tasklog.Position
	Stdout, Stderr openLine
}

// openLine is a partially delivered line. Pieces is 0 if there is no such line.
type openLine struct {
	Began  int64 // in Unix nanoseconds
	Pieces uint32
}

// loadCheckpoint reads the checkpoint in dir. If that fails, it returns the start of the log, so that lines
// are duplicated rather than lost.
func loadCheckpoint(dir string) (c checkpoint) {
	raw, _ := os.ReadFile(filepath.Join(dir, checkpointName))
	if _, err := binary.Decode(raw, binary.LittleEndian, &c); err != nil {
		return checkpoint{}
	}
	return c
}

func (c checkpoint) save(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, checkpointName), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(binary.Write(f, binary.LittleEndian, c), f.Close())
}

// advance returns the lines of a container's next batch, and the checkpoint after them.
func (c checkpoint) advance(containerID string, b tasklog.Batch) ([]driver.Line, checkpoint) {
	if b.Missed > 0 {
		c = checkpoint{} // the rest of each partial line was lost
	}
	c.At = b.End
	lines := make([]driver.Line, len(b.Messages))
	for i, m := range b.Messages {
		text, ends := bytes.CutSuffix(m.GetData(), []byte("\n"))
		l := driver.Line{At: m.GetAt().AsTime(), Stderr: m.GetStream() == logspb.LogMessage_STREAM_STDERR, Text: text}
		open := &c.Stdout
		if l.Stderr {
			open = &c.Stderr
		}
		if open.Pieces == 0 {
			open.Began = l.At.UnixNano()
		}
		if open.Pieces++; open.Pieces > 1 || !ends {
			l.Piece = &driver.Piece{ID: fmt.Sprintf("%s-%d-%x", containerID, m.GetStream(), open.Began), Ordinal: int(open.Pieces), Last: ends}
		}
		if ends {
			*open = openLine{}
		}
		lines[i] = l
	}
	return lines, c
}
