// Package errtext creates and formats errors whose message is shown to a user.
package errtext

import (
	"context"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
)

// invalidError is an invalid argument error whose message does not end in "invalid argument".
type invalidError struct{ error }

// Is makes the error match errdefs.ErrInvalidArgument.
func (invalidError) Is(target error) bool { return target == errdefs.ErrInvalidArgument }

// InvalidParameter makes errdefs.Resolve, which selects the gRPC code, ignore the kind of the cause.
func (invalidError) InvalidParameter() {}

// Unwrap returns the cause.
func (e invalidError) Unwrap() error { return e.error }

// Invalidf returns an error that matches errdefs.ErrInvalidArgument and has exactly the given message.
func Invalidf(format string, args ...any) error { return invalidError{fmt.Errorf(format, args...)} }

// Preconditionf returns an error that matches errdefs.ErrFailedPrecondition and has exactly the given message.
func Preconditionf(format string, args ...any) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(format, args...))
}

// Brief returns the [Line] of err, limited to a size that the state may store. It returns "" for nil.
func Brief(err error) string {
	if err == nil {
		return ""
	}
	return text.Clean(Line(err), 1<<10)
}

// Line returns the message of err as one printable line. It omits the name of an error kind if that name only
// repeats the rest of the message.
func Line(err error) string {
	s := text.Printable(strings.Join(strings.Fields(err.Error()), " "))
	for _, kind := range []error{
		errdefs.ErrInvalidArgument, errdefs.ErrFailedPrecondition, errdefs.ErrUnavailable, errdefs.ErrOutOfRange, errdefs.ErrAlreadyExists,
		errdefs.ErrConflict, errdefs.ErrResourceExhausted,
	} {
		s = strings.TrimSuffix(strings.TrimPrefix(s, kind.Error()+": "), ": "+kind.Error())
	}
	if action, ok := strings.CutSuffix(s, ": "+context.Canceled.Error()); ok {
		return action + ": interrupted"
	}
	if notFoundPattern.MatchString(s) {
		s = strings.TrimSuffix(s, ": "+errdefs.ErrNotFound.Error())
	}
	return s
}

// notFoundPattern matches a message that already states that something was not found.
var notFoundPattern = lazyregexp.New(`((^|: )no [a-z ]+ ("[^"]*"|\S+)| has no .+): not found$`)
