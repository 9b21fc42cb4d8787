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

// stallTimeout limits how long a client may leave a stream unread. It is long, because the user may be reading the
// output in a pager.
const stallTimeout = time.Hour

// Stream responds 200 immediately and returns the body, which flushes on every write. The request
// body can still be read.
func (c *Call) Stream(contentType string) io.Writer {
	control := http.NewResponseController(c.w)
	_ = control.EnableFullDuplex() // supported by HTTP/1, the only protocol served
	c.begin(http.StatusOK, contentType)
	_ = control.Flush() // the first write reports the error
	return flushWriter{c.w, control}
}

type flushWriter struct {
	w       io.Writer
	control *http.ResponseController
}

func (f flushWriter) Write(p []byte) (int, error) {
	_ = f.control.SetWriteDeadline(time.Now().Add(stallTimeout)) // a closed connection fails the write too
	defer func() { _ = f.control.SetWriteDeadline(time.Time{}) }()
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, f.control.Flush()
}

// Tar responds 200 with an archive. If an error occurs before the first byte, that error determines the status instead.
func (c *Call) Tar(archive io.Reader) error {
	buffered := bufio.NewReaderSize(archive, 256<<10)
	if _, err := buffered.Peek(1); err != nil {
		return err
	}
	_, err := buffered.WriteTo(c.Stream("application/x-tar"))
	return err
}

// JSONStream responds 200 immediately with one JSON value per line, as used by events and stats.
func (c *Call) JSONStream() *json.Encoder { return newEncoder(c.Stream(jsonType)) }

// Progress sends one message of a pull, push or load. The first message starts the response. Before
// that, a handler's error determines the status; afterwards, the error is sent as the last message.
func (c *Call) Progress(m jsonstream.Message) error { return c.StartProgress().Encode(m) }

// StartProgress starts the response of [Call.Progress] without a message, unless it has already started.
func (c *Call) StartProgress() *json.Encoder {
	encoder := newEncoder(flushWriter{c.w, http.NewResponseController(c.w)})
	if c.finish == nil {
		c.Stream(jsonType)
		c.finish = func(err error) {
			if err != nil {
				message := ErrorOf(err).Message
				// Older clients read only "error".
				_ = encoder.Encode(map[string]any{"errorDetail": jsonstream.Error{Message: message}, "error": message})
			}
		}
	}
	return encoder
}

// Output responds 200 immediately with process output, as used by logs: framed, or raw for a
// terminal. Only one goroutine may write at a time.
func (c *Call) Output(tty bool) (stdout, stderr io.Writer) {
	w := c.Stream(c.Version.outputType(tty))
	c.finish = func(err error) { writeFailure(w, tty, err) }
	return frame(w, tty, stdcopy.Stdout), frame(w, tty, stdcopy.Stderr)
}

func (v Version) outputType(tty bool) string {
	if tty || v < 42 {
		return types.MediaTypeRawStream
	}
	return types.MediaTypeMultiplexedStream
}

// writeFailure ends the process output with err, unless err is nil.
func writeFailure(w io.Writer, tty bool, err error) {
	if err != nil {
		fmt.Fprintf(frame(w, tty, stdcopy.Systemerr), "%s\r\n", ErrorOf(err).Message)
	}
}

// frame returns a writer for one output stream, multiplexed onto w. A terminal has a single stream.
func frame(w io.Writer, tty bool, stream stdcopy.StdType) io.Writer {
	if tty {
		return w
	}
	return framer{w, stream}
}

// framer writes one frame per Write: the stream type, three zero bytes, the length and the data.
type framer struct {
	w      io.Writer
	stream stdcopy.StdType
}

func (f framer) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil // some clients treat an empty frame as EOF
	}
	header := binary.BigEndian.AppendUint32([]byte{byte(f.stream), 0, 0, 0}, uint32(len(p)))
	if _, err := f.w.Write(append(header, p...)); err != nil {
		return 0, err
	}
	return len(p), nil
}
