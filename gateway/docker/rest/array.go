package rest

import (
	"bytes"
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

// flushBytes is how much an Array buffers. An error before the first flush still determines the status.
const flushBytes = 32 << 10

// Array writes a JSON array one element at a time.
type Array struct {
	w       io.Writer
	buffer  *bytes.Buffer
	started bool
}

// NewArray starts an array. It writes nothing to w yet.
func NewArray(w io.Writer) *Array { return &Array{w: w, buffer: bytes.NewBufferString("[")} }

// Encode returns v as it appears in responses.
func Encode(v any) ([]byte, error) {
	var encoded bytes.Buffer
	err := newEncoder(&encoded).Encode(v)
	return encoded.Bytes(), err
}

// Add appends an element.
func (a *Array) Add(v any) error {
	encoded, err := Encode(v)
	if err != nil {
		return err
	}
	return a.AddEncoded(encoded)
}

// AddEncoded appends a result of [Encode].
func (a *Array) AddEncoded(element []byte) (err error) {
	if a.started {
		a.buffer.WriteByte(',')
	}
	a.started = true
	if a.buffer.Write(element); a.buffer.Len() >= flushBytes {
		_, err = a.buffer.WriteTo(a.w)
	}
	return err
}

// Close ends the array and flushes it.
func (a *Array) Close() error {
	a.buffer.WriteString("]\n")
	_, err := a.buffer.WriteTo(a.w)
	return err
}
