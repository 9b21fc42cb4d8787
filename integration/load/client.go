package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// client sends requests over its own sockets, one at a time.
type client struct {
	cfg    Config
	closed *atomic.Uint64
	kept   map[string]*conn // by host
}

// conn is a connection with its read buffer.
type conn struct {
	net.Conn
	responses *bufio.Reader
}

// get requests address. It retries once if the server had closed the kept-alive connection.
func (c *client) get(address string) error {
	u, err := url.Parse(address)
	if err != nil {
		return err
	}
	deadline := time.Now().Add(c.cfg.Timeout)
	if kept := c.kept[u.Host]; kept != nil {
		delete(c.kept, u.Host)
		err := c.roundTrip(kept, u, deadline)
		if !closedBeforeResponse(err) {
			return err
		}
		c.closed.Add(1)
	}
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	dialed, err := c.cfg.Dial(ctx, "tcp", u.Host)
	if err != nil {
		return err
	}
	return c.roundTrip(&conn{dialed, bufio.NewReader(dialed)}, u, deadline)
}

// errNoResponse wraps an error that ended a connection before the first byte of a response.
var errNoResponse = errors.New("no answer")

// closedBeforeResponse reports whether the server closed the connection before responding. This appears as an
// immediate EOF, or as a reset if the server had already closed it.
func closedBeforeResponse(err error) bool {
	return errors.Is(err, errNoResponse) &&
		(errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE))
}

// roundTrip sends one request over the connection, then keeps or closes it.
func (c *client) roundTrip(over *conn, u *url.URL, deadline time.Time) error {
	keep := false
	defer func() {
		if keep {
			c.kept[u.Host] = over
		} else {
			over.Close()
		}
	}()
	if err := over.SetDeadline(deadline); err != nil {
		return err
	}
	mode := "close"
	if c.cfg.KeepAlive {
		mode = "keep-alive"
	}
	request := "GET " + u.RequestURI() + " HTTP/1.1\r\nHost: " + u.Host + "\r\nConnection: " + mode + "\r\n\r\n"
	if _, err := io.Copy(over, strings.NewReader(request)); err != nil {
		return fmt.Errorf("%w: %w", errNoResponse, err)
	}
	if _, err := over.responses.Peek(1); err != nil {
		return fmt.Errorf("%w: %w", errNoResponse, err)
	}
	resp, err := http.ReadResponse(over.responses, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	if err == nil && (resp.StatusCode >= http.StatusInternalServerError || c.cfg.Status != 0 && resp.StatusCode != c.cfg.Status) {
		err = fmt.Errorf("%s: %s", u, resp.Status)
	}
	keep = err == nil && c.cfg.KeepAlive && !resp.Close
	return err
}

func (c *client) close() {
	for _, k := range c.kept {
		k.Close()
	}
}
