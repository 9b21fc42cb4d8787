package server

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/muster/muster/internal/route/apitunnel"
)

// offerTimeout is how long a client of the control API waits for the daemon to take its connection.
const offerTimeout = 2 * time.Second

var errRelayed = errors.New("the connection was relayed to the daemon")

// helloListener records the start of each connection, because only the ClientHello shows who must terminate TLS.
type helloListener struct{ net.Listener }

// Accept implements net.Listener.
func (l helloListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &helloConn{Conn: conn, recording: true}, nil
}

type helloConn struct {
	net.Conn
	recording bool
	hello     []byte
}

// Read implements net.Conn.
func (c *helloConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.recording {
		c.hello = append(c.hello, p[:n]...)
	}
	return n, err
}

// stopRecording returns the bytes that have been read.
func (c *helloConn) stopRecording() []byte {
	hello := c.hello
	c.recording, c.hello = false, nil
	return hello
}

// apiClient is a connection for the control API.
type apiClient struct {
	conn  net.Conn
	hello []byte
	done  chan struct{}
}

// divert is the GetConfigForClient of the HTTPS port. If the daemon takes a connection for the control API, divert
// blocks until that connection ends. Otherwise the handshake continues, and fails like one for any unknown host.
func (h *handler) divert(info *tls.ClientHelloInfo) (unchanged *tls.Config, _ error) {
	conn, ok := info.Conn.(*helloConn)
	if !ok {
		return unchanged, nil
	}
	hello := conn.stopRecording()
	if info.ServerName != apitunnel.ServerName {
		return unchanged, nil
	}
	client := apiClient{conn.Conn, hello, make(chan struct{})}
	select {
	case h.apiClients <- client:
		<-client.done
		return nil, errRelayed
	case <-time.After(offerTimeout):
		return unchanged, nil
	}
}

// tunnel serves [apitunnel.Path].
func (c *control) tunnel(w http.ResponseWriter, r *http.Request) {
	select {
	case <-r.Context().Done():
	case client := <-c.handler.apiClients:
		defer close(client.done)
		if daemon, _, err := http.NewResponseController(w).Hijack(); err == nil {
			client.relay(daemon)
		}
	}
}

// relay copies in both directions until either side closes. The daemon limits the handshake and the idle time.
func (c apiClient) relay(daemon net.Conn) {
	_ = c.conn.SetDeadline(time.Time{}) // fails only if the connection is closed
	go func() {
		_, _ = io.Copy(daemon, io.MultiReader(strings.NewReader(c.conn.RemoteAddr().String()+"\n"), bytes.NewReader(c.hello), c.conn))
		_ = daemon.Close()
	}()
	_, _ = io.Copy(c.conn, daemon)
	_ = c.conn.Close()
}
