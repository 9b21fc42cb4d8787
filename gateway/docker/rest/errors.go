package rest

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/internal/api/dockererr"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
)

// maxMessage limits an error message, in bytes, because it may quote the request.
const maxMessage = 4 << 10

// Docker's error messages, which tools match on.
const (
	notInSwarm = `This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.`
	notManager = "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node."
	locked     = `Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.`
	stale      = "rpc error: code = Unknown desc = update out of sequence"
	nameTaken  = "rpc error: code = AlreadyExists desc = name conflicts with an existing object"
)

// Error is a response with exactly this status and message.
type Error struct {
	Status  int
	Message string
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Errorf returns an [Error]. Use it where tools depend on Docker's status or message.
func Errorf(status int, format string, args ...any) error {
	return &Error{status, text.Clean(fmt.Sprintf(format, args...), maxMessage)}
}

// Invalidf returns a 400.
func Invalidf(format string, args ...any) error {
	return Errorf(http.StatusBadRequest, format, args...)
}

// Unsupportedf returns a 501, for a request that Docker supports and muster does not.
func Unsupportedf(format string, args ...any) error {
	return Errorf(http.StatusNotImplemented, format, args...)
}

// Missing converts a NotFound to Docker's message for the kind of object, such as "service" or
// "container". It returns other errors, and nil, unchanged.
func Missing(err error, kind, name string) error {
	if !errdefs.IsNotFound(err) {
		return err
	}
	switch kind {
	case "container", "image", "exec instance":
		return Errorf(http.StatusNotFound, "No such %s: %s", kind, name)
	case "volume":
		return Errorf(http.StatusNotFound, "get %s: no such volume", name)
	default:
		return Errorf(http.StatusNotFound, "%s %s not found", kind, name)
	}
}

// SwarmError is [Missing] for a change to a node, secret or config. Swarm rejects such a change with 400 instead of 409
// if the object's state does not allow it.
func SwarmError(err error, kind, name string) error {
	if errdefs.IsFailedPrecondition(err) && ErrorOf(err).Status == http.StatusConflict {
		return &Error{http.StatusBadRequest, ErrorOf(err).Message}
	}
	return Missing(err, kind, name)
}

// IsNoManager reports whether a call failed because this node is a worker, or in no cluster.
func IsNoManager(err error) bool { return call.IsOnWorker(err) || call.IsNoCluster(err) }

// ErrorOf returns the response for a call that failed with err.
func ErrorOf(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if e, ok := errors.AsType[*filter.ValueError](err); ok {
		err = errtext.Invalidf("invalid filter %q: %w", e.Key+"="+e.Value, e.Err)
	}
	message := text.Clean(errtext.Line(err), maxMessage)
	switch {
	case call.IsNoCluster(err):
		return &Error{http.StatusServiceUnavailable, notInSwarm}
	case call.IsOnWorker(err):
		return &Error{http.StatusServiceUnavailable, notManager}
	case call.IsLocked(err):
		return &Error{http.StatusServiceUnavailable, locked}
	case errdefs.IsConflict(err):
		// Do not use 409, which clients treat as a name conflict. Clients retry the update on a 500 with
		// this message.
		return &Error{http.StatusInternalServerError, stale + ": " + message}
	case call.ReasonOf(err) == call.ReasonNameTaken: // scripts match on Docker's "service web already exists"
		// Only the text has the detail. The state machine stores that text, so its wording cannot change.
		_, detail, _ := strings.Cut(message, "exists already")
		return &Error{http.StatusConflict, nameTaken + ": " + text.Clean(call.SubjectOf(err), maxMessage) + " already exists" + detail}
	case call.ReasonOf(err) == dockererr.PIDOwnerStopped: // Docker uses 409 only for the other namespaces
		return &Error{http.StatusInternalServerError, message}
	case errdefs.IsAlreadyExists(err):
		return &Error{http.StatusConflict, nameTaken + ": " + message}
	default:
		return &Error{statusOf(err), message}
	}
}

func statusOf(err error) int {
	switch {
	case errdefs.IsInvalidArgument(err), errdefs.IsOutOfRange(err):
		return http.StatusBadRequest
	case errdefs.IsUnauthorized(err):
		return http.StatusUnauthorized
	case errdefs.IsPermissionDenied(err):
		return http.StatusForbidden
	case errdefs.IsNotFound(err):
		return http.StatusNotFound
	case errdefs.IsFailedPrecondition(err):
		return http.StatusConflict
	case errdefs.IsResourceExhausted(err):
		return http.StatusTooManyRequests
	case errdefs.IsNotImplemented(err):
		return http.StatusNotImplemented
	case errdefs.IsDeadlineExceeded(err):
		return http.StatusGatewayTimeout
	default:
		// As in Docker, a cluster without a leader also responds 500, not 503. Tools treat 503 as "not in a swarm", and
		// Ansible would then create a new swarm.
		return http.StatusInternalServerError
	}
}
