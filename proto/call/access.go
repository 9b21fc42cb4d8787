package call

import (
	"fmt"

	"github.com/containerd/errdefs"
)

// A worker is a [Reader] if its node label AccessLabel has the value AccessRead. Only managers can write a node's
// labels. Because the grant is a label, Docker's tools can set it. A service that needs read access can also select
// such workers with a placement constraint.
const (
	AccessLabel = "muster.access"
	AccessRead  = "read"
)

// GrantsRead reports whether a worker with these node labels is a [Reader].
func GrantsRead(labels map[string]string) bool { return labels[AccessLabel] == AccessRead }

// CheckAccess rejects node labels that request an unknown access level.
func CheckAccess(labels map[string]string) error {
	if value, ok := labels[AccessLabel]; ok && value != AccessRead {
		return fmt.Errorf("label %s=%.64q: the only access that can be granted is %q: %w", AccessLabel, value, AccessRead, errdefs.ErrInvalidArgument)
	}
	return nil
}
