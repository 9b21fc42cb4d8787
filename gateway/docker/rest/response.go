package rest

import (
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"time"
)

const jsonType = "application/json"

// Header returns the response headers, which can be set until the response starts.
func (c *Call) Header() http.Header { return c.w.Header() }

// Warn adds Warning headers (RFC 7234), for a response whose body has no field for warnings.
func (c *Call) Warn(warnings []string) {
	for _, warning := range warnings {
		c.w.Header().Add("Warning", "299 - "+strconv.Quote(warning))
	}
}

// Status responds without a body. It returns nil, so that a handler can end with "return c.Status(...)".
func (c *Call) Status(status int) error {
	c.discardBody()
	c.w.WriteHeader(status)
	c.finish = abortOnError
	return nil
}

// JSON responds with v.
func (c *Call) JSON(status int, v any) error {
	return newEncoder(c.document(status, jsonType)).Encode(v)
}

// Text responds 200 with plain text.
func (c *Call) Text(s string) error {
	_, err := io.WriteString(c.document(http.StatusOK, "text/plain; charset=utf-8"), s)
	return err
}

// List responds 200 with an array of the converted items, or [] if there are none. It keeps one
// converted item in memory at a time.
func List[T, D any](c *Call, items []T, convert func(T) D) error {
	array := NewArray(c.JSONWriter())
	for _, item := range items {
		if err := array.Add(convert(item)); err != nil {
			return err
		}
	}
	return array.Close()
}

// document starts a non-streaming response and sets a deadline for writing it.
func (c *Call) document(status int, contentType string) io.Writer {
	c.discardBody()
	_ = http.NewResponseController(c.w).SetWriteDeadline(time.Now().Add(transferTimeout)) // a closed connection fails the write too
	c.begin(status, contentType)
	return c.w
}

func (c *Call) begin(status int, contentType string) {
	c.Header().Set("Content-Type", contentType)
	c.w.WriteHeader(status)
	c.finish = abortOnError
}

// abortOnError aborts the connection, so that a truncated response is not mistaken for a complete
// one.
func abortOnError(err error) {
	if err != nil {
		panic(http.ErrAbortHandler)
	}
}

func newEncoder(w io.Writer) *json.Encoder {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return encoder
}
