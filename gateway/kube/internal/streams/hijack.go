package streams

import (
	"bufio"
	"io"
	"net"
	"net/http"
)

// disconnectNotifier is a ResponseWriter that reports when the client of a hijacked connection disconnects. net/http
// does not reliably cancel the context of such a request. Without this notification, a command that prints nothing
// would keep running.
type disconnectNotifier struct {
	http.ResponseWriter

	disconnected func()
}

// Hijack implements [http.Hijacker].
func (d *disconnectNotifier) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(d.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	notifying := &notifyingConn{conn, buffers.Reader, d.disconnected}
	return notifying, bufio.NewReadWriter(bufio.NewReader(notifying), buffers.Writer), nil
}

// notifyingConn calls disconnected when a read fails or the connection is closed.
type notifyingConn struct {
	net.Conn

	reader       io.Reader
	disconnected func()
}

func (c *notifyingConn) Read(p []byte) (int, error) {
	n, err := c.reader.Read(p)
	if err != nil {
		c.disconnected()
	}
	return n, err
}

func (c *notifyingConn) Close() error {
	c.disconnected()
	return c.Conn.Close()
}

// tunnel is a ResponseWriter that hands an already upgraded connection to a SPDY server.
type tunnel struct {
	conn   net.Conn
	header http.Header
}

func (t tunnel) Header() http.Header { return t.header }

// WriteHeader and Write discard the response to the SPDY upgrade, which the WebSocket handshake has replaced.
func (tunnel) WriteHeader(int) {}

func (tunnel) Write(p []byte) (int, error) { return len(p), nil }

// Hijack implements [http.Hijacker].
func (t tunnel) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return t.conn, bufio.NewReadWriter(bufio.NewReader(t.conn), bufio.NewWriter(t.conn)), nil
}
