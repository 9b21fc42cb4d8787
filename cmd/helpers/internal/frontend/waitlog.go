package frontend

import (
	"errors"
	"strings"
	"sync/atomic"

	containerdlog "github.com/containerd/log"
	"github.com/docker/cli/cli"
)

// waitFailure starts the line that "run" and "start" log if the wait for their container fails.
const waitFailure = "error waiting for container: "

// waitLog is a formatter for the log of Docker's packages. It removes the line about a failed wait, so that the command
// can report the failure as its error.
type waitLog struct {
	next interface {
		Format(*containerdlog.Entry) ([]byte, error) //nolint:forbidigo // the type of a formatter's argument
	}
	failure atomic.Pointer[string]
}

// captureWaitErrors installs a waitLog until restore is called.
func captureWaitErrors() (l *waitLog, restore func()) {
	logger := containerdlog.L.Logger //nolint:forbidigo // configures the libraries' log
	l = &waitLog{next: logger.Formatter}
	logger.SetFormatter(l)
	return l, func() { logger.SetFormatter(l.next) }
}

// Format implements the logger's Formatter.
func (l *waitLog) Format(e *containerdlog.Entry) ([]byte, error) { //nolint:forbidigo // formats a library's entry, and logs nothing
	if !strings.HasPrefix(strings.ToLower(e.Message), waitFailure) {
		return l.next.Format(e)
	}
	l.failure.Store(new(e.Message[len(waitFailure):]))
	return nil, nil
}

// explain adds the cause of a failed wait to a command's error that is only an exit status.
func (l *waitLog) explain(err error) error {
	status, ok := errors.AsType[cli.StatusError](err)
	cause := l.failure.Load()
	switch {
	case !ok || cause == nil || err.Error() != "":
		return err
	case broken.MatchString(*cause): // no ping is needed, and a restarted daemon would respond to it
		return disconnectError{err}
	default:
		return cli.StatusError{StatusCode: status.StatusCode, Status: "wait for the container: " + *cause}
	}
}
