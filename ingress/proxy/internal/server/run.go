// Package server is the proxy process. It terminates TLS and forwards requests to tasks, according to the table that
// it receives on its control socket. The tests of package proxy cover it end to end.
package server

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// shutdownTimeout limits how long requests may continue after SIGTERM. The daemon kills the process after 5 s.
	shutdownTimeout = 4 * time.Second
	// DrainTimeout replaces shutdownTimeout if a proxy of another version has taken over.
	DrainTimeout = time.Hour
	// acceptGrace is how long an exiting proxy still accepts the connections that the kernel has queued for it.
	acceptGrace = 250 * time.Millisecond
	// flushDelay is the longest time for which an entry of the access log is buffered.
	flushDelay = 200 * time.Millisecond
)

// Config has the fields of proxy.Config, which documents them.
type Config struct {
	Socket      string
	HTTP, HTTPS string
	AccessLog   io.Writer
	Confine     bool
	Log         *slog.Logger
}

// Run serves routes until ctx is done, and then gives the requests in progress shutdownTimeout or DrainTimeout to finish.
func Run(ctx context.Context, cfg Config) error {
	socket, file, err := listenControl(ctx, cfg.Socket)
	if err != nil {
		return err
	}
	defer func() { _ = errors.Join(socket.Close(), file.Close()) }()
	var privileged binder
	if cfg.Confine {
		if privileged, err = dropPrivileges(); err != nil {
			return err
		}
	}
	var access *slog.Logger
	if cfg.AccessLog != nil {
		out := &delayedWriter{out: cfg.AccessLog}
		defer out.flush()
		access = slog.New(slog.NewJSONHandler(out, nil))
	}
	h := newHandler(access, cfg.Log)
	plain, secure := newPort(ctx, cfg.HTTP, h), newPort(ctx, cfg.HTTPS, h)
	secure.server.TLSConfig = h.tlsConfig()
	open := func() error { return errors.Join(plain.open(ctx, h), secure.open(ctx, h)) }
	c := &control{handler: h, listen: func() error { return privileged.do(open) }}
	c.history = &history{started: time.Now(), table: h.table.Load}
	go c.history.run(ctx)
	daemon := &http.Server{Handler: c.routes(), ReadHeaderTimeout: headerTimeout}
	stop := context.AfterFunc(ctx, func() { _ = daemon.Close() })
	defer stop()
	if err := daemon.Serve(socket); ctx.Err() == nil {
		return err
	}

	time.Sleep(acceptGrace) //nolint:forbidigo // no event reports that the kernel's accept queue is empty
	limit := shutdownTimeout
	if isUnlinked(file) {
		limit = DrainTimeout
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	var closing sync.WaitGroup
	for _, p := range []*port{plain, secure} {
		closing.Go(func() { p.close(last) })
	}
	closing.Wait()
	return nil
}

// port is one of the proxy's two ports.
type port struct {
	server    *http.Server
	listening bool
	// upgrades counts the requests that switch to a protocol such as WebSocket. The server neither waits for their
	// connections nor closes them. abort closes them.
	upgrades sync.WaitGroup
	abort    context.CancelFunc
}

func newPort(ctx context.Context, addr string, h http.Handler) *port {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true) // for gRPC on routes without TLS
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	p := &port{abort: abort}
	counted := func(w http.ResponseWriter, r *http.Request) {
		if len(r.Header["Upgrade"]) > 0 {
			p.upgrades.Add(1)
			defer p.upgrades.Done()
		}
		h.ServeHTTP(w, r)
	}
	p.server = &http.Server{
		Addr: addr, Handler: http.HandlerFunc(counted), Protocols: protocols, ErrorLog: quiet,
		BaseContext: func(net.Listener) context.Context { return requests }, ConnContext: withFront,
		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader, MaxHeaderValueCount: maxHeaderLines,
	}
	return p
}

// close stops accepting connections, and closes the open ones when their requests finish or ctx is done.
func (p *port) close(ctx context.Context) {
	defer p.abort()
	defer func() { _ = p.server.Close() }()
	if p.server.Shutdown(ctx) != nil {
		return
	}
	finished := make(chan struct{})
	go func() {
		p.upgrades.Wait()
		close(finished)
	}()
	select {
	case <-finished:
	case <-ctx.Done():
	}
}

// open starts serving unless the port is already open.
func (p *port) open(ctx context.Context, h *handler) error {
	if p.listening {
		return nil
	}
	l, err := listenShared(ctx, p.server.Addr)
	if err != nil {
		return err
	}
	p.listening = true
	go p.serve(h.listener(l))
	return nil
}

// serve returns when the server is closed. net/http retries if Accept fails for lack of resources.
func (p *port) serve(l net.Listener) {
	if p.server.TLSConfig != nil {
		_ = p.server.ServeTLS(helloListener{l}, "", "")
	} else {
		_ = p.server.Serve(l)
	}
}

// delayedWriter buffers lines for up to flushDelay, and then writes them all at once. An idle writer has no timer.
type delayedWriter struct {
	out io.Writer

	mu     sync.Mutex
	buffer *bufio.Writer // nil while nothing is buffered
}

// Write implements io.Writer. It never splits a line, because other processes append to the same file.
func (w *delayedWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.buffer == nil {
		w.buffer = bufio.NewWriterSize(w.out, 32<<10)
		time.AfterFunc(flushDelay, w.flush)
	}
	if len(line) > w.buffer.Available() {
		_ = w.buffer.Flush() // if this fails, the Write below returns the error
	}
	return w.buffer.Write(line)
}

func (w *delayedWriter) flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.buffer != nil {
		_ = w.buffer.Flush() // if this fails, these lines are lost, and later lines get a new buffer
		w.buffer = nil
	}
}
