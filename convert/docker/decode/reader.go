package decode

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/text"
)

// reader keeps the first error and the warnings of a conversion, so that the
// conversion itself can be written as one literal.
type reader struct {
	err      error
	warnings []string
}

// reject records an error for a field, which is named as in Docker's JSON.
func (r *reader) reject(field, format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%s: %s: %w", field, fmt.Sprintf(format, args...), errdefs.ErrInvalidArgument)
	}
}

// unsupported rejects a field if it is set.
func (r *reader) unsupported(isSet bool, field, reason string) {
	if isSet {
		r.reject(field, "not supported: %s", reason)
	}
}

func (r *reader) warn(field, format string, args ...any) {
	r.warnings = append(r.warnings, field+": "+fmt.Sprintf(format, args...))
}

// oneOf rejects a value that is neither empty nor allowed.
func oneOf[S ~string](r *reader, field string, value S, allowed ...string) {
	if value != "" && !slices.Contains(allowed, string(value)) {
		r.reject(field, "%s is not supported: use %s", text.Quote(string(value)), strings.Join(allowed, ", "))
	}
}

// enum returns the enum value for a Docker keyword, such as ORDER_STOP_FIRST for "stop-first". The
// empty string maps to the unspecified value.
func enum[E interface {
	~int32
	protoreflect.Enum
}, S ~string](r *reader, field string, word S) (unspecified E) {
	values := unspecified.Descriptor().Values()
	prefix := strings.TrimSuffix(string(values.Get(0).Name()), "UNSPECIFIED")
	var words []string
	for i := 1; i < values.Len(); i++ {
		known := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(string(values.Get(i).Name()), prefix)), "_", "-")
		if strings.EqualFold(known, string(word)) {
			return E(values.Get(i).Number())
		}
		words = append(words, known)
	}
	oneOf(r, field, word, words...)
	return unspecified
}

// count converts one of Docker's 64-bit numbers to uint32.
func count[N int | int64 | uint64](r *reader, field string, n N) uint32 {
	if n < 0 || uint64(n) > math.MaxUint32 {
		r.reject(field, "%d is negative or too large", n)
	}
	return uint32(n)
}

// orZero dereferences an optional part of a request.
func orZero[T any](p *T) (zero T) {
	if p == nil {
		return zero
	}
	return *p
}

// orNil drops an empty message. Clients use {} and null interchangeably, and switching between them must not
// cause tasks to be replaced.
func orNil[M proto.Message](m M) (none M) {
	if proto.Size(m) == 0 {
		return none
	}
	return m
}

// optionalDuration converts a duration for which 0 is an explicit value.
func optionalDuration(d *time.Duration) *durationpb.Duration {
	if d == nil {
		return nil
	}
	return durationpb.New(*d)
}

// duration converts a duration for which 0 selects the default.
func duration(d time.Duration) *durationpb.Duration { return orNil(durationpb.New(d)) }
