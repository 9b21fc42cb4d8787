package call

import "errors"

// Reason identifies the cause of an error more precisely than its errdefs kind. It travels with the
// error over gRPC, as a google.rpc.ErrorInfo. Most errors have the empty reason. A later release may
// send reasons that are not listed here.
type Reason string

// The reasons. Their values are part of the API and never change.
const (
	// ReasonNoCluster means that the node is not in a cluster.
	ReasonNoCluster Reason = "NO_CLUSTER"
	// ReasonOnWorker means that a worker received a call that needs a manager.
	ReasonOnWorker Reason = "ON_WORKER"
	// ReasonNoLeader means that the managers have no leader. The attempt had no effect.
	ReasonNoLeader Reason = "NO_LEADER"
	// ReasonLocked means that the manager needs the unlock key.
	ReasonLocked Reason = "LOCKED"
	// ReasonHalted means that the manager must not continue with its current state.
	ReasonHalted Reason = "HALTED"
	// ReasonUnknownMethod means that the daemon does not have the method.
	ReasonUnknownMethod Reason = "UNKNOWN_METHOD"
	// ReasonRequestIDReused means that the request ID belongs to another method, request or caller.
	ReasonRequestIDReused Reason = "REQUEST_ID_REUSED"
	// ReasonImageUnresolved means that neither the registry nor the cluster provides an image. The
	// subject is the image, as written in the spec.
	ReasonImageUnresolved Reason = "IMAGE_UNRESOLVED"
	// ReasonNameTaken means that another object has the name. The subject is that object, such as "service web".
	ReasonNameTaken Reason = "NAME_TAKEN"
	// ReasonPlatformMissing means that the node has the image, but not for the requested platform.
	ReasonPlatformMissing Reason = "PLATFORM_MISSING"
	// ReasonBackupUnreadable means that the snapshot file of a volume's backup is damaged. The other backups do not
	// depend on that file.
	ReasonBackupUnreadable Reason = "BACKUP_UNREADABLE"
)

// reasoned is an error with a reason. The state machine must not import this package, so its errors implement this
// interface themselves.
type reasoned interface {
	error
	Reason() (reason, subject string)
}

// reasonError attaches a reason to an error.
type reasonError struct {
	error
	reason  Reason
	subject string
}

// Reason implements reasoned.
func (e reasonError) Reason() (reason, subject string) { return string(e.reason), e.subject }

// Unwrap returns the error without the reason.
func (e reasonError) Unwrap() error { return e.error }

// WithReason attaches a reason to err and keeps its kind and message. It returns err unchanged if err
// is nil or the reason is empty.
func WithReason(err error, reason Reason) error { return WithSubject(err, reason, "") }

// WithSubject is [WithReason] for a reason that refers to a named object.
func WithSubject(err error, reason Reason, subject string) error {
	if err == nil || reason == "" {
		return err
	}
	return reasonError{err, reason, subject}
}

// ReasonOf returns the outermost reason in err's tree, or "".
func ReasonOf(err error) Reason {
	reason, _ := outermostReason(err)
	return Reason(reason)
}

// SubjectOf returns the name of the object that [ReasonOf] refers to, or "".
func SubjectOf(err error) string {
	_, subject := outermostReason(err)
	return subject
}

func outermostReason(err error) (reason, subject string) {
	if e, ok := errors.AsType[reasoned](err); ok {
		return e.Reason()
	}
	return "", ""
}

// Part is the error of one service. A joined error has one Part for each service that failed.
type Part struct {
	Service string
	Reason  Reason
	// Message is a section of the joined error's message.
	Message string
}

type joinedError struct {
	error
	parts []Part
}

// Unwrap returns the error without the parts.
func (e joinedError) Unwrap() error { return e.error }

// WithParts records that the message of err consists of the messages of the parts, joined by "; ". The parts travel
// with the error over gRPC. WithParts returns err unchanged if there are fewer than two parts.
func WithParts(err error, parts []Part) error {
	if len(parts) < 2 {
		return err
	}
	return joinedError{err, parts}
}

// PartsOf returns the parts of a non-nil error. For an error without parts, the result is a single Part that
// describes the entire error and has no Service.
func PartsOf(err error) []Part {
	if e, ok := errors.AsType[joinedError](err); ok {
		return e.parts
	}
	return []Part{{Reason: ReasonOf(err), Message: err.Error()}}
}
