package call

import (
	"fmt"

	"github.com/containerd/errdefs"
)

// Clients and daemons up to release 08fe4ff7 recognize errors by these texts. Do not change them.
const (
	noCluster = "this node is in no cluster"
	onWorker  = "this node is a worker"
	noLeader  = "the managers have no leader now: fewer than a majority of them can be reached, or they are electing one"
	locked    = "this manager is locked"
	halted    = "this manager has halted"
)

// ErrNoCluster returns the error for a call that needs a cluster, on a node that is not in one.
func ErrNoCluster() error {
	err := fmt.Errorf(`%s: create one with "muster swarm init" or join one with "muster swarm join": %w`, noCluster, errdefs.ErrFailedPrecondition)
	return WithReason(err, ReasonNoCluster)
}

// ErrOnWorker returns the error for a manager-only call on a worker.
func ErrOnWorker(managers string, kind error) error {
	err := fmt.Errorf("%s, which knows only its own tasks: run the command on a manager (%s): %w", onWorker, managers, kind)
	return WithReason(err, ReasonOnWorker)
}

// IsNoCluster reports whether a node's socket returned [ErrNoCluster].
func IsNoCluster(err error) bool {
	return errdefs.IsFailedPrecondition(err) && ReasonOf(err) == ReasonNoCluster
}

// IsOnWorker reports whether a node's socket returned [ErrOnWorker].
func IsOnWorker(err error) bool {
	return errdefs.IsFailedPrecondition(err) && ReasonOf(err) == ReasonOnWorker
}

// ErrNoLeader returns the error for a call that a manager could not forward to a leader. Unlike
// other errors of kind Unavailable, it guarantees that the call had no effect.
func ErrNoLeader() error {
	err := fmt.Errorf(`%s; see "muster swarm health", or use --stale with muster's ls, ps and inspect commands: %w`,
		noLeader, errdefs.ErrUnavailable)
	return WithReason(err, ReasonNoLeader)
}

// IsNoLeader reports whether a manager returned [ErrNoLeader].
func IsNoLeader(err error) bool {
	return errdefs.IsUnavailable(err) && ReasonOf(err) == ReasonNoLeader
}

// ErrLocked returns the error for calls to a manager that has not received the unlock key yet.
func ErrLocked() error {
	err := errdefs.ErrFailedPrecondition.WithMessage(locked + `: run "muster swarm unlock", or discard its state with "muster swarm leave --force"`)
	return WithReason(err, ReasonLocked)
}

// IsLocked reports whether a node's socket returned [ErrLocked].
func IsLocked(err error) bool {
	return errdefs.IsFailedPrecondition(err) && ReasonOf(err) == ReasonLocked
}

// ErrNotLocked returns the error for an unlock key sent to a node that is not locked.
func ErrNotLocked() error {
	return errdefs.ErrFailedPrecondition.WithMessage("this node is not locked")
}

// ErrHalted returns the error for calls to a manager that must not continue with its current state.
func ErrHalted(because string) error {
	return WithReason(errdefs.ErrFailedPrecondition.WithMessage(halted+" because "+because), ReasonHalted)
}

// IsHalted reports whether a node's socket returned [ErrHalted].
func IsHalted(err error) bool {
	return errdefs.IsFailedPrecondition(err) && ReasonOf(err) == ReasonHalted
}

// ErrNameTaken returns the error for a name that another object has. kind is a word such as "volume".
func ErrNameTaken(kind, name string) error {
	return WithSubject(fmt.Errorf("a %s named %q exists already: %w", kind, name, errdefs.ErrAlreadyExists), ReasonNameTaken, kind+" "+name)
}

// IsUnknownMethod reports whether a call was rejected by a daemon that predates the method. Such a daemon returns
// [ErrUnknownMethod]. Daemons up to release 08fe4ff7 instead deny the method to all callers.
func IsUnknownMethod(err error) bool {
	return (errdefs.IsNotImplemented(err) || errdefs.IsPermissionDenied(err)) && ReasonOf(err) == ReasonUnknownMethod
}
