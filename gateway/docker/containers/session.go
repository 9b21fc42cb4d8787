package containers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"time"

	mobyterm "github.com/moby/term"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/text"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// probePeriod is how often a hijacked connection is checked for a client disconnect.
const probePeriod = time.Second

// streams selects the process streams that a client attaches to.
type streams struct {
	stdin, stdout, stderr bool
	// detachKeys is the key sequence that detaches from a terminal. It is empty without a terminal.
	detachKeys []byte
}

// only returns a copy of client that discards the output streams that were not requested.
func (s streams) only(client rest.Stdio) rest.Stdio {
	if !s.stdout {
		client.Out = io.Discard
	}
	if !s.stderr {
		client.Err = io.Discard
	}
	return client
}

func parseDetachKeys(written string, tty bool) ([]byte, error) {
	keys, err := flags.ParseKeys(cmp.Or(written, flags.DefaultDetachKeys))
	if err != nil {
		return nil, rest.Invalidf("Invalid detach keys (%s) provided", written)
	}
	if !tty {
		return nil, nil
	}
	return keys, nil
}

// execError is the error for a command whose binary could not be executed.
type execError struct{ *insidepb.Exit }

func (e execError) Error() string { return "exec failed: " + e.GetErr() }

// session is the connection to a process on a node.
type session struct {
	streams
	id   string
	pid  uint32
	call insidepb.InsideService_OpenSessionClient
}

// openSession returns once the process is running. The session is closed when ctx is done.
func openSession(ctx context.Context, node insidepb.InsideServiceClient, begin *insidepb.Start, wanted streams) (s session, err error) {
	s.streams, begin.Stdin = wanted, wanted.stdin
	if s.call, err = node.OpenSession(ctx); err != nil {
		return s, err
	}
	_ = s.call.Send(&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Start{Start: begin}}) // on failure, Recv returns the cause
	for s.id == "" {
		r, err := s.call.Recv()
		if err != nil {
			return s, err
		}
		if r.GetExit() != nil {
			return s, execError{r.GetExit()}
		}
		s.id, s.pid = r.GetSessionId(), r.GetPid()
	}
	return s, nil
}

// copyOutput copies the output to client and returns the exit status. Output that cannot be written
// is dropped, because the process may outlive its client.
func (s session) copyOutput(client rest.Stdio) (int, error) {
	for {
		r, err := s.call.Recv()
		switch {
		case err != nil:
			return 0, err
		case r.GetExit() != nil:
			return int(r.GetExit().GetCode()), nil
		case len(r.GetStdout()) > 0:
			_, _ = client.Out.Write(r.GetStdout())
		case len(r.GetStderr()) > 0:
			_, _ = client.Err.Write(r.GetStderr())
		case r.GetNotice() != "":
			fmt.Fprintf(client.Err, "muster: %s\r\n", r.GetNotice())
		}
	}
}

// copyInput forwards the client's input until EOF or an error. The detach keys produce a
// mobyterm.EscapeError.
func (s session) copyInput(in io.Reader) error {
	if len(s.detachKeys) > 0 {
		in = mobyterm.NewEscapeProxy(in, s.detachKeys)
	}
	_, err := io.Copy(chunk.Writer(func(data []byte) error {
		return s.call.Send(&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Stdin{Stdin: data}})
	}), in)
	if errors.Is(err, mobyterm.EscapeError{}) {
		return err
	}
	if errors.Is(err, io.EOF) { // from Send: the process has exited
		err = nil
	}
	return cmp.Or(err, s.call.CloseSend()) // a broken connection ends the input too
}

// serve forwards the client's input until the client detaches or the done channel yields a result. It
// returns that result, nil after a detach, or an error if the client has disconnected.
func (s session) serve(ctx context.Context, client rest.Stdio, done <-chan error) error {
	input := make(chan error, 1)
	if s.stdin {
		go func() { input <- s.copyInput(client.In) }()
	}
	var err error
	for err == nil {
		select {
		case err := <-done:
			return err
		case err = <-input:
		case <-time.After(probePeriod):
			err = client.Probe()
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if errors.Is(err, mobyterm.EscapeError{}) {
		return nil
	}
	return err
}

// terminalSize reads the parameters of a resize.
func terminalSize(c *rest.Call) (*insidepb.Size, error) {
	var size [2]uint
	for i, name := range []string{"height", "width"} {
		written := c.Query.Get(name[:1])
		n, err := strconv.ParseInt(written, 10, 64)
		if err = errors.Unwrap(err); n < 0 || n > math.MaxUint16 {
			err = strconv.ErrRange
		}
		if err != nil {
			return nil, rest.Invalidf("invalid resize %s %s: %v", name, text.Quote(written), err)
		}
		size[i] = uint(n)
	}
	return sizeOf(&size)
}

// sizeOf reads Docker's [height, width], which may be nil.
func sizeOf(console *[2]uint) (size *insidepb.Size, err error) {
	switch {
	case console == nil:
	case max(console[0], console[1]) > math.MaxUint16:
		err = rest.Invalidf("the height and the width of a terminal must be 0 to %d", math.MaxUint16)
	default:
		size = &insidepb.Size{Rows: uint32(console[0]), Columns: uint32(console[1])}
	}
	return size, err
}
