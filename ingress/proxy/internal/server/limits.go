package server

import (
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

// Limits on the resources that a client can use.
const (
	maxConnections, maxConnectionsEach = 20000, 5000
	maxHeader                          = 64 << 10
	maxResponseHeader                  = 1 << 20
	// maxHeaderLines leaves maxHeader as the only limit, because the shortest line has four bytes.
	maxHeaderLines = maxHeader / 4
	// headerTimeout limits the TLS handshake and the transfer of a request's header.
	headerTimeout = 10 * time.Second
	// stallTimeout limits the wait for a client to send the next part of a request body, or to accept the next part of
	// a response. The total duration is not limited.
	stallTimeout = time.Minute
	// idleTimeout exceeds the 60 s after which common load balancers close an idle connection themselves.
	idleTimeout = 75 * time.Second
)

// requestBody is a request's body that fails if the client stalls. It ignores Close, so that it can be sent to another
// task after a failed connection attempt. The server closes the underlying body.
type requestBody struct {
	body io.Reader
	// control is nil for a gRPC call over HTTP/2, whose stream may be silent indefinitely.
	control *http.ResponseController

	reading sync.Mutex // held during a read

	mu        sync.Mutex
	read, eof bool
	err       error
}

func newRequestBody(r *http.Request, w http.ResponseWriter) *requestBody {
	b := &requestBody{body: r.Body}
	if !isGRPC(r) || r.ProtoMajor == 1 {
		b.control = http.NewResponseController(w)
	}
	return b
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	b.reading.Lock()
	defer b.reading.Unlock()
	if b.complete() {
		// The transport reads once more after the last byte. If the response has already started, net/http has closed
		// the body by then. Return EOF, because the error from the closed body would abort the response.
		return 0, io.EOF
	}
	b.step(nil, time.Now().Add(stallTimeout))
	n, err := b.body.Read(p)
	b.step(err, time.Time{})
	return n, err
}

// step records the result of a read and sets the deadline of the next read. After a failed read, the deadline is not
// cleared, so that net/http does not wait for the rest of the body.
func (b *requestBody) step(err error, deadline time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.read = true
	if b.eof = errors.Is(err, io.EOF); err != nil && !b.eof {
		b.err = err
	}
	if b.control != nil && b.err == nil {
		_ = b.control.SetReadDeadline(deadline) // fails only if the connection is closed
	}
}

// Close implements io.Closer.
func (*requestBody) Close() error { return nil }

// detach ends the use of the ResponseWriter, because the transport may still read the body after the handler has
// returned. b may be nil.
func (b *requestBody) detach() {
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.control = nil
	}
}

// started reports whether the body has been read from. b may be nil.
func (b *requestBody) started() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.read
}

// complete reports whether the body has been read to its end. b may be nil.
func (b *requestBody) complete() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.eof
}

// failure returns the error with which reading failed, if any. b may be nil.
func (b *requestBody) failure() error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// uploading reports whether an HTTP/1 client's connection may still deliver a part of the request body.
func (x *exchange) uploading() bool {
	return x.in.ProtoMajor == 1 && x.in.ContentLength != 0 && !x.body.complete()
}

// closeIfUploading closes the connection after the response, if the request body is still being forwarded. Otherwise
// net/http would delay the response and discard the rest of the body, while the task may still be reading it.
func (x *exchange) closeIfUploading() {
	if x.body != nil && x.uploading() {
		x.out.Header().Set("Connection", "close")
	}
}

// endUpload limits the time for which net/http waits for the rest of a body after the handler has returned.
func (x *exchange) endUpload() {
	x.body.detach()
	if !x.uploading() || x.body.failure() != nil {
		return
	}
	control := http.NewResponseController(x.out.ResponseWriter)
	if x.body != nil {
		// Interrupt the transport's pending read here. If that were left to net/http, it would also clear the deadline
		// that is set below.
		_ = control.SetReadDeadline(time.Now()) // fails only if the connection is closed
		x.body.reading.Lock()
		defer x.body.reading.Unlock()
	}
	_ = control.SetReadDeadline(time.Now().Add(headerTimeout))
}

// recorder records the status and the size of a response.
type recorder struct {
	http.ResponseWriter
	multiplexed bool // HTTP/2
	code        int
	bytes       uint64
}

// unlimitedBytes is the number of response bytes that net/http's HTTP/2 server buffers without blocking.
const unlimitedBytes = 4 << 10

// WriteHeader implements http.ResponseWriter.
func (r *recorder) WriteHeader(code int) {
	if code >= http.StatusOK {
		r.code = code
	}
	r.ResponseWriter.WriteHeader(code)
}

// Write implements http.ResponseWriter. TCP_USER_TIMEOUT detects a client that stops reading its connection. An HTTP/2
// client can also stall a single stream through flow control. Detecting that case requires a write deadline.
func (r *recorder) Write(p []byte) (int, error) {
	if r.code == 0 {
		r.code = http.StatusOK
	}
	if r.bytes += uint64(len(p)); r.bytes > unlimitedBytes {
		defer r.limitStall()()
	}
	return r.ResponseWriter.Write(p)
}

// FlushError is called by http.ResponseController.
func (r *recorder) FlushError() error {
	defer r.limitStall()()
	return http.NewResponseController(r.ResponseWriter).Flush()
}

// limitStall sets a write deadline on an HTTP/2 stream until the returned function is called.
func (r *recorder) limitStall() (end func()) {
	if !r.multiplexed {
		return func() {}
	}
	control := http.NewResponseController(r.ResponseWriter)
	_ = control.SetWriteDeadline(time.Now().Add(stallTimeout)) // fails only if the stream is closed
	return func() { _ = control.SetWriteDeadline(time.Time{}) }
}

// Unwrap is called by http.ResponseController.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
