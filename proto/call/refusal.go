package call

import (
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
)

// An error keeps only its kind and text on the wire, so these refusals are recognised by
// their words.
const (
	noCluster = "this node is in no cluster"
	onWorker  = "this node is a worker"
	noLeader  = "the managers have no leader now: fewer than a majority of them can be reached, or they are electing one"
	locked    = "this manager is locked"
	halted    = "this manager has halted"
)

// ErrNoCluster is how a node outside any cluster refuses a call that needs one.
func ErrNoCluster() error {
	return fmt.Errorf(`%s: create one with "muster swarm init" or join one with "muster swarm join": %w`, noCluster, errdefs.ErrFailedPrecondition)
}

// ErrOnWorker is how a worker refuses a call that is for one of the managers.
func ErrOnWorker(managers string, kind error) error {
	return fmt.Errorf("%s, which knows only its own tasks: run the command on a manager (%s): %w", onWorker, managers, kind)
}

// IsNoCluster reports whether a node's socket answered with [ErrNoCluster].
func IsNoCluster(err error) bool {
	return errdefs.IsFailedPrecondition(err) && strings.Contains(err.Error(), noCluster)
}

// IsOnWorker reports whether a node's socket answered with [ErrOnWorker].
func IsOnWorker(err error) bool {
	return errdefs.IsFailedPrecondition(err) && strings.Contains(err.Error(), onWorker)
}

// ErrNoLeader is how a manager refuses a call that it could hand to no leader. Unlike
// other errors of kind Unavailable, it promises that nothing was done.
func ErrNoLeader() error {
	return fmt.Errorf(`%s; see "muster swarm health", or give --stale to muster's ls, ps and inspect: %w`, noLeader, errdefs.ErrUnavailable)
}

// IsNoLeader reports whether a manager answered with [ErrNoLeader].
func IsNoLeader(err error) bool {
	return errdefs.IsUnavailable(err) && strings.Contains(err.Error(), noLeader)
}

// ErrLocked is how a manager refuses calls until it is given the unlock key.
func ErrLocked() error {
	return errdefs.ErrFailedPrecondition.WithMessage(locked + `: run "muster swarm unlock", or discard its state with "muster swarm leave --force"`)
}

// IsLocked reports whether a node's socket answered with [ErrLocked].
func IsLocked(err error) bool {
	return errdefs.IsFailedPrecondition(err) && strings.Contains(err.Error(), locked)
}

// ErrNotLocked is how any other node refuses an unlock key.
func ErrNotLocked() error {
	return errdefs.ErrFailedPrecondition.WithMessage("this node is not locked")
}

// ErrHalted is how a manager refuses calls that must not go on with the state it has.
func ErrHalted(because string) error {
	return errdefs.ErrFailedPrecondition.WithMessage(halted + " because " + because)
}

// IsHalted reports whether a node's socket answered with [ErrHalted].
func IsHalted(err error) bool {
	return errdefs.IsFailedPrecondition(err) && strings.Contains(err.Error(), halted)
}

// IsUnknownMethod reports whether a call was refused by a daemon that is older than the
// method: with [ErrUnknownMethod], or up to release 08fe4ff7 as a method that nobody may call.
func IsUnknownMethod(err error) bool {
	return errdefs.IsNotImplemented(err) && strings.Contains(err.Error(), noSuchMethod) ||
		errdefs.IsPermissionDenied(err) && strings.Contains(err.Error(), " is for "+Callers(0).String())
}
