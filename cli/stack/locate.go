package stack

import (
	"errors"
	"regexp"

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

// nextService matches the start of another service's error in the managers' message.
var nextService = regexp.MustCompile(`; (service ([\w-]+)[: ])`)

// locateRejection returns one error for each service in the managers' rejection of a deploy, each with its
// position in the files.
func locateRejection(err error, loaded *compose.Stack) error {
	var errs []error
	message, cause, start := err.Error(), err, 0
	add := func(end int) {
		part := command.Text(errors.New(message[start:end]))
		errs = append(errs, explainBuild(restatedError{cause, loaded.Locate(part)}, loaded.Built))
	}
	for _, at := range nextService.FindAllStringSubmatchIndex(message, -1) {
		add(at[0])
		cause, start = call.WithSubject(err, call.ReasonOf(err), loaded.Built[message[at[4]:at[5]]]), at[2]
	}
	if start == 0 && loaded.Locate(message) == message {
		return explainBuild(err, loaded.Built)
	}
	add(len(message))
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
