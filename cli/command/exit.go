package command

import (
	"context"
	"errors"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
)

// Exit statuses. Scripts depend on them: never change what one means.
const (
	ExitOK          = 0
	ExitFailure     = 1
	ExitMisuse      = 2   // invalid flag, argument or value
	ExitRolledBack  = 3   // the update failed and was rolled back
	ExitPaused      = 4   // the update or rollback failed and is paused
	ExitTimeout     = 5   // not converged before the timeout
	ExitBroken      = 6   // a "why" command or "findings --exit-code" found a problem
	ExitDiffers     = 7   // "stack diff --exit-code" found a difference
	ExitInterrupted = 130 // 128 + SIGINT, as in shells
)

// RolloutStatusHelp documents the statuses of commands that wait for a rollout.
const RolloutStatusHelp = `Exit status:
    0  converged; with --detach, accepted
    1  failed
    2  invalid flag, argument or value; nothing was changed
    3  the update failed and was rolled back
    4  the update failed and is paused
    5  timed out; the rollout continues in the background
  130  interrupted; the rollout continues in the background`

// DrainStatusHelp documents the statuses of a command that waits for a drain.
const DrainStatusHelp = `Exit status:
    0  changed; with --wait, no task is left on the node
    1  failed
    2  invalid flag, argument or value; nothing was changed
    5  with --wait, timed out; the drain continues in the background
  130  with --wait, interrupted; the drain continues in the background`

// StatusError is an error with a specific exit status.
type StatusError struct {
	Status int
	Err    error
}

// Error returns the message of the cause.
func (e *StatusError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *StatusError) Unwrap() error { return e.Err }

// Exit returns an error that only sets the exit status: [Report] prints nothing for it.
func Exit(status int) error { return &StatusError{Status: status, Err: errors.New("")} }

// Misusef returns a usage error for an invalid flag, argument or value.
func Misusef(format string, args ...any) error { return errtext.Invalidf(format, args...) }

// ExitStatus returns the process exit status for err.
func ExitStatus(err error) int {
	var status *StatusError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &status):
		return status.Status
	case errors.Is(err, context.Canceled):
		return ExitInterrupted
	case errdefs.IsInvalidArgument(err):
		return ExitMisuse
	}
	return ExitFailure
}

// IsDenied reports whether a call failed because of the user's roles or credential. A command that runs until it is
// interrupted must exit after such an error, because a retry cannot succeed.
func IsDenied(err error) bool { return errdefs.IsPermissionDenied(err) || errdefs.IsUnauthorized(err) }
