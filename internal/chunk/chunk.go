// Package chunk carries a stream of bytes in messages.
package chunk

import (
	"bufio"
	"io"
	"slices"
)

// maxSize is the maximum payload of one message.
const maxSize = 256 << 10

// Send splits the output of the write callback into messages, and passes each message to the send callback. The send
// callback may retain its argument.
func Send(send func(data []byte) error, write func(io.Writer) error) error {
	w := bufio.NewWriterSize(Writer(send), maxSize)
	if err := write(w); err != nil {
		return err
	}
	return w.Flush()
}

// Copy is like Send for the contents of r.
func Copy(send func(data []byte) error, r io.Reader) error {
	return Send(send, func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

// Writer adapts a send function to io.Writer. It sends each write immediately. The function may retain
// its argument.
type Writer func([]byte) error

func (send Writer) Write(p []byte) (n int, err error) {
	for chunk := range slices.Chunk(p, maxSize) {
		if err := send(slices.Clone(chunk)); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}

// Message is a message that carries one chunk of the stream.
type Message interface{ GetData() []byte }

// Receive returns a reader of the data in the messages that recv returns. Reading ends with the
// first error from recv.
func Receive[M Message](recv func() (M, error)) io.Reader { return &receiver[M]{recv: recv} }

type receiver[M Message] struct {
	recv func() (M, error)
	rest []byte
	err  error
}

func (r *receiver[M]) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		var m M
		m, r.err = r.recv()
		r.rest = m.GetData()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
