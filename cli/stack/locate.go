package stack

import (
	"errors"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/proto/call"
)

// restatedError is an error with another message.
type restatedError struct {
	cause   error
	message string
}

func (e restatedError) Error() string { return e.message }

// Unwrap returns the original error, which determines the exit status.
func (e restatedError) Unwrap() error { return e.cause }

// locateRejection splits the managers' rejection of a deploy into one error per service. Each error includes its
// position in the compose files.
func locateRejection(err error, loaded *compose.Stack) error {
	parts := call.PartsOf(err)
	if len(parts) == 1 && loaded.Locate(err.Error()) == err.Error() {
		return explainBuild(err, loaded.Built)
	}
	var errs []error
	for i, part := range parts {
		cause := err
		if i > 0 { // each later part needs its own cause, because err carries only the first part's reason
			cause = call.WithSubject(errdefs.Resolve(err), part.Reason, loaded.Built[part.Service])
		}
		errs = append(errs, explainBuild(restatedError{cause, loaded.Locate(command.Text(errors.New(part.Message)))}, loaded.Built))
	}
	return errors.Join(errs...)
}

// locateFailedStarts adds positions to the errors of the services whose tasks cannot start. err is the result of
// [await].
func locateFailedStarts(err error, loaded *compose.Stack) error {
	joined, ok := err.(interface{ Unwrap() []error }) // only the outermost error is a join
	if !ok {
		return err
	}
	var errs []error
	for _, e := range joined.Unwrap() {
		if errors.Is(e, progress.ErrCannotStart) {
			e = restatedError{e, loaded.Locate(e.Error())}
		}
		errs = append(errs, e)
	}
	return errors.Join(errs...)
}
