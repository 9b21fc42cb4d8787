package authz

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/access"
)

// checkFailoverGroup rejects a plan that would disclose another team's volume.
func (s *Scope) checkFailoverGroup(names []string) error {
	if checkEach(names, func(name string) error { return s.volume(access.ReadVolume, name) }) != nil {
		return fmt.Errorf("the volume fails over together with a volume outside your scope: %w", errdefs.ErrPermissionDenied)
	}
	return nil
}
