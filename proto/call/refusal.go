package call

import (
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
)

// An error keeps only its kind and text on the wire, so the refusals of a node that is no
// manager are recognised by these words.
const (
	noCluster = "this node is in no cluster"
	onWorker  = "this node is a worker"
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
