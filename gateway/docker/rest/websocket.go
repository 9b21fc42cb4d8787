package rest

import (
	"context"
	"io"

	"github.com/coder/websocket"
)

// WebSocket upgrades the connection to a WebSocket whose binary messages carry unframed output. Input is discarded
// unless stdin is set. The connection is closed when ctx is done or the handler returns.
func WebSocket(ctx context.Context, c *Call, stdin bool) (Stdio, error) {
	c.finish = func(error) {} // Accept responds to an invalid handshake itself
	// Accept requires the Origin to match the Host, which stops other sites' pages. A browser never sends an empty Host,
	// but a client of the Unix socket may.
	conn, err := websocket.Accept(c.w, c.Request, &websocket.AcceptOptions{InsecureSkipVerify: c.Request.Host == ""})
	if err != nil {
		return Stdio{}, err
	}
	c.finish = func(err error) {
		status := websocket.StatusNormalClosure
		if err != nil {
			status = websocket.StatusInternalError
		}
		_ = conn.Close(status, "") // fails only if the client is gone
	}
	out := websocket.NetConn(ctx, conn, websocket.MessageBinary)
	// Read the input through a pipe, because NetConn reads only one type of message. Browsers send text messages, and
	// other clients send binary messages.
	in, messages := io.Pipe()
	var input io.Writer = messages
	if !stdin {
		input = io.Discard
	}
	connected, disconnect := context.WithCancel(ctx)
	context.AfterFunc(connected, func() { _ = messages.Close() })
	go func() {
		defer disconnect()
		for {
			_, message, err := conn.Reader(ctx)
			if err != nil {
				return
			}
			if _, err := io.Copy(input, message); err != nil {
				return
			}
		}
	}()
	return Stdio{In: in, Out: out, Err: out, probe: new(connected.Err)}, nil
}
