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
)

// reasonError attaches a reason to an error.
type reasonError struct {
	error
	reason  Reason
	subject string
}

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
	e, _ := errors.AsType[reasonError](err)
	return e.reason
}

// SubjectOf returns the name of the object that [ReasonOf] refers to, or "".
func SubjectOf(err error) string {
	e, _ := errors.AsType[reasonError](err)
	return e.subject
}
