package volume

import (
	"bufio"
	"io"
	"slices"
)

// chunkSize is the most of an archive that one message carries.
const chunkSize = 256 << 10

// Send calls write, and passes what that writes to send, a message's worth at a time.
// send may keep its argument.
func Send(send func(data []byte) error, write func(io.Writer) error) error {
	w := bufio.NewWriterSize(sender(send), chunkSize)
	if err := write(w); err != nil {
		return err
	}
	return w.Flush()
}

// Copy is Send for all that r holds.
func Copy(send func(data []byte) error, r io.Reader) error {
	return Send(send, func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

type sender func([]byte) error

func (send sender) Write(p []byte) (n int, err error) {
	for chunk := range slices.Chunk(p, chunkSize) {
		if err := send(slices.Clone(chunk)); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}

// Chunk is a message with a piece of an archive.
type Chunk interface{ GetData() []byte }

// Receive returns a reader of the data in the messages that recv returns. It ends with
// the first error of recv.
func Receive[M Chunk](recv func() (M, error)) io.Reader { return &receiver[M]{recv: recv} }

type receiver[M Chunk] struct {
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
