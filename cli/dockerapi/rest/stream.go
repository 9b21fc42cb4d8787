package rest

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types"
	"github.com/moby/moby/api/types/jsonstream"
)

// stallTimeout bounds how long a client may leave a stream unread. It may be in a pager.
const stallTimeout = time.Hour

// Stream answers 200 at once and returns the body, each write of which is sent at once.
// The request's body can still be read.
func (c *Call) Stream(contentType string) io.Writer {
	control := http.NewResponseController(c.w)
	_ = control.EnableFullDuplex() // HTTP/1 has it, and nothing else is served
	c.begin(http.StatusOK, contentType)
	_ = control.Flush() // the first write fails too
	return flushing{c.w, control}
}

type flushing struct {
	w       io.Writer
	control *http.ResponseController
}

func (f flushing) Write(p []byte) (int, error) {
	_ = f.control.SetWriteDeadline(time.Now().Add(stallTimeout)) // a closed connection fails the write too
	defer func() { _ = f.control.SetWriteDeadline(time.Time{}) }()
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, f.control.Flush()
}

// Tar answers 200 with an archive. An error before its first byte has its own status.
func (c *Call) Tar(archive io.Reader) error {
	buffered := bufio.NewReaderSize(archive, 256<<10)
	if _, err := buffered.Peek(1); err != nil {
		return err
	}
	_, err := buffered.WriteTo(c.Stream("application/x-tar"))
	return err
}

// JSONStream answers 200 at once with one JSON value a line, as events and stats do.
func (c *Call) JSONStream() *json.Encoder { return newEncoder(c.Stream(jsonType)) }

// Progress sends one message of a pull, push or load. The first begins the answer: a
// handler's error has its own status before that, and is the last message after it.
func (c *Call) Progress(m jsonstream.Message) error {
	encoder := newEncoder(flushing{c.w, http.NewResponseController(c.w)})
	if c.finish == nil {
		c.Stream(jsonType)
		c.finish = func(err error) {
			if err != nil {
				message := ErrorOf(err).Message
				// Older clients know only "error".
				_ = encoder.Encode(map[string]any{"errorDetail": jsonstream.Error{Message: message}, "error": message})
			}
		}
	}
	return encoder.Encode(m)
}

// Output answers 200 at once with the output of processes, as logs do: framed, or raw if
// they have a terminal. Only one goroutine may write at a time.
func (c *Call) Output(tty bool) (stdout, stderr io.Writer) {
	w := c.Stream(c.outputType(tty))
	c.finish = func(err error) { writeFailure(w, tty, err) }
	return frame(w, tty, stdcopy.Stdout), frame(w, tty, stdcopy.Stderr)
}

func (c *Call) outputType(tty bool) string {
	if tty || c.Version < 42 {
		return types.MediaTypeRawStream
	}
	return types.MediaTypeMultiplexedStream
}

// writeFailure ends the output of processes with err, if there is one.
func writeFailure(w io.Writer, tty bool, err error) {
	if err != nil {
		fmt.Fprintf(frame(w, tty, stdcopy.Systemerr), "%s\r\n", ErrorOf(err).Message)
	}
}

// frame returns the writer of one stream within w. A terminal has only one.
func frame(w io.Writer, tty bool, stream stdcopy.StdType) io.Writer {
	if tty {
		return w
	}
	return framer{w, stream}
}

// framer makes one frame of each write: the stream, three zeros, the length, the data.
type framer struct {
	w      io.Writer
	stream stdcopy.StdType
}

func (f framer) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil // some clients take an empty frame for the end
	}
	header := binary.BigEndian.AppendUint32([]byte{byte(f.stream), 0, 0, 0}, uint32(len(p)))
	if _, err := f.w.Write(append(header, p...)); err != nil {
		return 0, err
	}
	return len(p), nil
}
