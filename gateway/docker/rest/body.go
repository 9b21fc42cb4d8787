package rest

import (
	"bytes"
	"cmp"
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/text"
)

// maxBody limits a JSON body, in bytes. The largest bodies are base64-encoded configs.
const maxBody = 4 << 20

// maxValues limits the number of JSON values in a body, estimated by counting commas and opening
// brackets. maxBody alone is not enough, because the three bytes "{}," can decode to a large struct.
const maxValues = 100_000

// Decode reads the JSON body into the struct that v points to; see [Unmarshal]. Without a body it
// leaves v unchanged. A Warning header names the ignored fields, and so does [Call.Warnings].
func (c *Call) Decode(v any) error {
	data, err := c.Body()
	if err != nil || len(data) == 0 {
		return err
	}
	if c.warnings, err = unmarshal(data, v); err == nil {
		c.Warn(c.warnings)
	}
	return err
}

// Warnings returns the warnings of [Call.Decode], followed by the given ones.
func (c *Call) Warnings(more ...string) []string { return slices.Concat(c.warnings, more) }

// discardBody briefly drains the rest of the body. net/http does not drain it if the connection will be closed. A
// client that is still writing would then see a broken pipe instead of the response.
func (c *Call) discardBody() {
	control := http.NewResponseController(c.w)
	if c.Request.Close && control.SetReadDeadline(time.Now().Add(lingerTimeout)) == nil {
		_, _ = io.CopyN(io.Discard, c.Request.Body, maxBody) // best effort
		_ = control.SetReadDeadline(time.Time{})
	}
}

// Body returns the JSON body as it was sent, for a handler that does its own decoding.
func (c *Call) Body() ([]byte, error) {
	if c.body != nil {
		return c.body, nil
	}
	control := http.NewResponseController(c.w)
	_ = control.SetReadDeadline(time.Now().Add(transferTimeout)) // a closed connection fails the read too
	data, err := io.ReadAll(http.MaxBytesReader(c.w, c.Request.Body, maxBody))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return nil, Errorf(http.StatusRequestEntityTooLarge, "the body is larger than %d MiB", maxBody>>20)
	}
	if err != nil {
		return nil, Invalidf("read the body: %v", err)
	}
	_ = control.SetReadDeadline(time.Time{})
	if bytes.Count(data, []byte(","))+bytes.Count(data, []byte("{"))+bytes.Count(data, []byte("[")) > maxValues {
		return nil, Errorf(http.StatusRequestEntityTooLarge, "the body has more than %d values", maxValues)
	}
	contentType := c.Request.Header.Get("Content-Type")
	if mediaType, _, _ := mime.ParseMediaType(contentType); len(data) > 0 && mediaType != jsonType {
		return nil, Invalidf("unsupported Content-Type header (%s): must be '%s'", contentType, jsonType)
	}
	c.body = data
	return data, nil
}

// BodyFirst returns a handler that rejects a malformed JSON body before it calls next. Docker reports such a body even
// if the object of the call does not exist.
func BodyFirst(next func(context.Context, *Call) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		data, err := c.Body()
		if err == nil && len(data) > 0 {
			err = describeJSONError(json.Unmarshal(data, new(struct{})))
		}
		if err != nil {
			return err
		}
		return next(ctx, c)
	}
}

// Unmarshal decodes JSON into the struct that v points to. Like Docker, it ignores unknown fields. It rejects only
// those that may be meant to restrict access.
func Unmarshal(data []byte, v any) error {
	_, err := unmarshal(data, v)
	return err
}

func unmarshal(data []byte, v any) (warnings []string, err error) {
	if err := json.Unmarshal(data, v); err != nil {
		return nil, describeJSONError(err)
	}
	return checkFields(data, reflect.TypeOf(v))
}

// describeJSONError converts an error of json.Unmarshal to a response. err may be nil.
func describeJSONError(err error) error {
	wrong, isType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case err == nil:
		return nil
	case isType:
		// The path has the client's map keys, escaped as in a JSON pointer.
		field := text.Clean(strings.NewReplacer("~1", "/", "~0", "~").Replace(wrong.Field), text.MaxObserved)
		return Invalidf("invalid JSON: %s: expected %s, got %s", cmp.Or(field, "the body"), describeJSONType(wrong.Type), wrong.Value)
	case strings.HasSuffix(err.Error(), " after top-level value"):
		return Invalidf("invalid JSON: unexpected content after JSON: %v", err)
	}
	return Invalidf("invalid JSON: %s", strings.TrimPrefix(err.Error(), "json: "))
}

// describeJSONType describes the JSON representation of type t.
func describeJSONType(t reflect.Type) string {
	switch v := reflect.Zero(t); {
	case t.Kind() == reflect.Pointer:
		return describeJSONType(t.Elem())
	case t.Kind() == reflect.String, reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return "a string"
	case t == reflect.TypeFor[[]byte]():
		return "a string in base64"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case v.CanInt():
		return fmt.Sprintf("a %d-bit integer", t.Bits())
	case v.CanUint():
		return fmt.Sprintf("an unsigned %d-bit integer", t.Bits())
	case v.CanFloat():
		return "a number"
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return "an array"
	default:
		return "an object"
	}
}
