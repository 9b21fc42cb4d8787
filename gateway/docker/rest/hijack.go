package rest

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
)

// lingerTimeout limits the wait for a client to finish sending data that is no longer needed.
const lingerTimeout = 2 * time.Second

// Stdio presents a hijacked connection as the standard streams of a process.
type Stdio struct {
	// In ends when the client closes its sending side or disconnects.
	In       io.Reader
	Out, Err io.Writer

	// probe is a pointer so that Stdio stays comparable. Code that was written for an earlier release may rely on that.
	probe *func() error
}

// Probe fails if the client has disconnected. A read cannot distinguish a disconnect from the end of input.
func (s Stdio) Probe() error { return (*s.probe)() }

func writeNothing(conn net.Conn) error {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn() // TLS does not forward empty writes
	}
	_, err := conn.Write(nil)
	return err
}

// Hijack takes over the connection for exec and attach. Callers must decode the request body first. Output is framed
// unless tty is set. The connection is closed when ctx is done or the handler returns, which also unblocks a pending
// read of Stdio.In.
func (c *Call) Hijack(ctx context.Context, tty bool) (Stdio, error) {
	conn, buffered, err := http.NewResponseController(c.w).Hijack()
	if err != nil {
		return Stdio{}, fmt.Errorf("hijack the connection: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	c.finish = func(err error) {
		defer stop()
		_ = conn.SetWriteDeadline(time.Now().Add(transferTimeout)) // fails only on a closed connection
		writeFailure(conn, tty, err)
		linger(conn)
	}
	// Clients that did not request an upgrade expect 200. Clients that requested one require 101.
	status := "200 OK"
	c.Header().Set("Content-Type", c.Version.outputType(tty))
	if c.Request.Header.Get("Upgrade") != "" {
		status = "101 UPGRADED"
		c.Header().Set("Connection", "Upgrade")
		c.Header().Set("Upgrade", "tcp")
	}
	fmt.Fprintf(buffered, "HTTP/1.1 %s\r\n", status)
	_ = c.Header().Write(buffered) // buffered keeps its first error for Flush
	fmt.Fprint(buffered, "\r\n")
	early, _ := buffered.Peek(buffered.Reader.Buffered()) // input that came with the request
	return Stdio{
		In:  io.MultiReader(bytes.NewReader(early), conn),
		Out: frame(conn, tty, stdcopy.Stdout), Err: frame(conn, tty, stdcopy.Stderr),
		probe: new(func() error { return writeNothing(conn) }),
	}, buffered.Flush()
}

// RawErrors returns a handler that sends an early error as Docker does for an attach: as the only line of a connection
// that then closes. Older clients print that line, but discard the body of any other response.
func RawErrors(handle func(context.Context, *Call) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		err := handle(ctx, c)
		if err == nil || c.finish != nil {
			return err
		}
		e := ErrorOf(err)
		c.Header().Set("Connection", "close")
		c.Header().Set("Content-Length", strconv.Itoa(len(e.Message+"\r\n")))
		_, err = io.WriteString(c.document(e.Status, "application/vnd.docker.raw-stream"), e.Message+"\r\n")
		return err
	}
}

// linger closes conn after the client has closed its side. Closing with unread input would reset
// the connection, and the client could lose the end of the output.
func linger(conn net.Conn) {
	defer conn.Close()
	if half, ok := conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_ = conn.SetReadDeadline(time.Now().Add(lingerTimeout))
		_, _ = io.Copy(io.Discard, conn)
	}
}
