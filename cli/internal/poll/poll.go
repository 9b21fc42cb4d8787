// Package poll is the loop of the commands that wait for the cluster by polling. It gives them the same timeouts and
// the same response to Ctrl-C.
package poll

import (
	"context"
	"errors"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/wait"
)

// grace is how long a check may outlast the timeout. Even a wait with no time left therefore gets one result.
const grace = 2 * time.Second

// noResponse is the status of a wait whose first check has not returned.
const noResponse = "no response"

// Check reads the progress once. An error ends the wait. The status may be empty.
type Check func(context.Context) (status string, done bool, err error)

// Loop describes a wait.
type Loop struct {
	// Period is the delay between two checks.
	Period time.Duration
	// Timeout counts from Start, which defaults to the call of Run. 0 is unlimited.
	Timeout time.Duration
	Start   time.Time
	// Report, if not nil, receives each new status, from ReportDelay after Start.
	Report      func(status string)
	ReportDelay time.Duration
	// TimedOut describes a timeout, given the last status. It is required if Timeout is set.
	TimedOut func(status string) error
	// Interrupted describes what happens to the operation after Ctrl-C.
	Interrupted string
}

// Run repeats check until it is done or fails. A timeout has the exit status [command.ExitTimeout], and an interrupt has
// [command.ExitInterrupted]. Both also end a check that blocks.
func (l Loop) Run(ctx context.Context, check Check) error {
	if l.Start.IsZero() {
		l.Start = time.Now()
	}
	last, reported := noResponse, ""
	for {
		status, done, err := l.attempt(ctx, check)
		if err == nil {
			last = status
		}
		if isNew := err == nil && status != "" && status != reported; isNew && l.Report != nil && time.Since(l.Start) >= l.ReportDelay {
			reported = status
			l.Report(status)
		}
		switch {
		case err == nil && done:
			return nil
		case ctx.Err() != nil:
			return l.interrupted()
		case err != nil && !errors.Is(err, errCutOff):
			return err
		case l.limit(l.Period) <= 0:
			return &command.StatusError{Status: command.ExitTimeout, Err: l.TimedOut(last)}
		case !wait.Sleep(ctx, l.limit(l.Period)):
			return l.interrupted()
		}
	}
}

var errCutOff = errors.New("the check has outlasted the timeout")

// attempt runs one check. It uses a timer, because gRPC would send a deadline to the server, whose error could then hide
// the timeout.
func (l Loop) attempt(ctx context.Context, check Check) (status string, done bool, err error) {
	if l.Timeout == 0 {
		return check(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(max(l.limit(l.Timeout), grace), func() { cancel(errCutOff) })
	defer timer.Stop()
	status, done, err = check(ctx)
	if hasSucceeded := done && err == nil; !hasSucceeded && ctx.Err() != nil {
		return "", false, context.Cause(ctx)
	}
	return status, done, err
}

// limit returns d, or the time until the timeout if that is less.
func (l Loop) limit(d time.Duration) time.Duration {
	if l.Timeout == 0 {
		return d
	}
	return min(d, l.Timeout-time.Since(l.Start))
}

func (l Loop) interrupted() error {
	return &command.StatusError{Status: command.ExitInterrupted, Err: errors.New("interrupted: " + l.Interrupted)}
}
