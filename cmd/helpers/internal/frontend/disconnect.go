package frontend

import (
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/docker/cli/cli"
	"github.com/moby/moby/client"
)

// pingTimeout limits the check of the daemon after a failure.
const pingTimeout = 2 * time.Second

// broken matches the errors of a broken connection. It matches by text, because Docker's commands and gRPC discard the
// error's type.
var broken = regexp.MustCompile(`\bEOF\b|connection reset by peer|broken pipe`)

// disconnectError replaces the message of an error, and keeps the error's exit status.
type disconnectError struct{ error }

func (disconnectError) Error() string {
	return `lost the connection to the daemon, which has stopped or is restarting; see its log with "journalctl -u muster"`
}

// Unwrap returns the command's error.
func (e disconnectError) Unwrap() error { return e.error }

// explainDisconnect names the cause if a command failed because the daemon exited. It pings the daemon to confirm the
// exit. The error alone is not proof, because a truncated file also causes EOF.
func explainDisconnect(ctx context.Context, daemon client.APIClient, err error) error {
	// If the wait for the container fails, "run" and "start" return only this exit status.
	status, _ := errors.AsType[cli.StatusError](err)
	waitFailed := status.StatusCode == exitCannotRun && err.Error() == ""
	if ctx.Err() != nil || !waitFailed && !broken.MatchString(err.Error()) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	if _, failed := daemon.Ping(ctx, client.PingOptions{}); failed == nil {
		return err
	}
	return disconnectError{err}
}
