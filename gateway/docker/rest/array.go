package rest

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
)

// JSONWriter returns a writer for the body of a 200 response. The caller writes JSON that is already encoded. The
// response starts with the first write. Until then, a handler's error determines the status.
func (c *Call) JSONWriter() io.Writer { return jsonWriter{c} }

type jsonWriter struct{ c *Call }

func (w jsonWriter) Write(p []byte) (int, error) {
	if w.c.finish == nil {
		w.c.document(http.StatusOK, jsonType)
	}
	return w.c.w.Write(p)
}

// Array writes a JSON array one element at a time.
type Array struct {
	w       *bufio.Writer // keeps the first write error for Flush
	encoder *json.Encoder
	begun   bool
}

// NewArray starts an array. It writes nothing to w yet.
func NewArray(w io.Writer) *Array {
	buffer := bufio.NewWriterSize(w, 32<<10)
	_ = buffer.WriteByte('[')
	return &Array{w: buffer, encoder: newEncoder(buffer)}
}

// Add appends an element.
func (a *Array) Add(v any) error {
	if a.begun {
		_ = a.w.WriteByte(',')
	}
	a.begun = true
	return a.encoder.Encode(v)
}

// Close ends the array and flushes it.
func (a *Array) Close() error {
	_, _ = a.w.WriteString("]\n")
	return a.w.Flush()
}
