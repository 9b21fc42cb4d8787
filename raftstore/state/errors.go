package state

import (
	"errors"
	"fmt"

	"github.com/containerd/errdefs"
)

// rejection is the error for a change that violates the state machine's rules. It is the same on
// every replica. Its cause and text are stored with the request.
type rejection struct {
	cause cause
	text  string
}

func (r *rejection) Error() string { return r.text }

func (r *rejection) Unwrap() error { return r.cause.sentinel() }

func reject(c cause, format string, args ...any) error {
	return &rejection{cause: c, text: fmt.Sprintf(format, args...)}
}

// nameInUse is the text of a nameTaken error. It is part of the snapshot format.
const nameInUse = "a %s named %q exists already"

// nameTaken is the error for a name that another object already has.
type nameTaken struct {
	error
	kind, name string
}

// rejectName returns a nameTaken error. The detail argument is appended to the error text.
func rejectName(kind, name, detail string) error {
	return nameTaken{reject(alreadyExists, nameInUse+"%s", kind, name, detail), kind, name}
}

func (e nameTaken) Unwrap() error { return e.error }

// Reason returns call.ReasonNameTaken and its subject.
func (e nameTaken) Reason() (reason, subject string) { return "NAME_TAKEN", e.kind + " " + e.name }

// join is the inverse of split. A stored request has no field for the reason, so join derives the reason from the error
// text.
func join(c cause, text string) error {
	e := nameTaken{error: reject(c, "%s", text)}
	if _, err := fmt.Sscanf(text, nameInUse, &e.kind, &e.name); err == nil && c == alreadyExists {
		return e
	}
	return e.error
}

// cause is the category of a rejection. Its text is part of the snapshot format.
type cause string

const (
	notFound      cause = "not found"
	alreadyExists cause = "already exists"
	conflict      cause = "conflict"
	invalid       cause = "invalid argument"
	precondition  cause = "failed precondition"
	exhausted     cause = "resource exhausted"
)

// sentinel returns the errdefs kind that callers test for.
func (c cause) sentinel() error {
	switch c {
	case notFound:
		return errdefs.ErrNotFound
	case alreadyExists:
		return errdefs.ErrAlreadyExists
	case conflict:
		return errdefs.ErrConflict
	case invalid:
		return errdefs.ErrInvalidArgument
	case precondition:
		return errdefs.ErrFailedPrecondition
	case exhausted:
		return errdefs.ErrResourceExhausted
	default:
		return errdefs.ErrUnknown
	}
}

// split returns the cause and text of a rejection, for storage.
func split(err error) (c cause, text string) {
	if r, ok := errors.AsType[*rejection](err); ok {
		return r.cause, r.text
	}
	return "", ""
}

// checkVersion rejects a write that is not based on the current version. An object that does not exist has version 0,
// so a write that creates it must be based on version 0. The "object" argument is the object's display name, such as
// `service "web"`.
func checkVersion(object string, current, claimed uint64) error {
	switch {
	case current == claimed:
		return nil
	case current == 0:
		return reject(notFound, "%s is gone", object)
	case claimed == 0:
		return reject(alreadyExists, "%s exists already", object)
	default:
		return reject(conflict, "%s was changed meanwhile: its version is %d, not %d", object, current, claimed)
	}
}
