package authz

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// checkHostOwner requires a permission for at least one service or balancer with a route on the host. The error does
// not name the other team's service.
func (s *Scope) checkHostOwner(p access.Permission, host string) error {
	h, _ := s.st.Host(host)
	isAllowed := func(r *clusterpb.HostRoute) bool { return access.Allows(s.user, p, routeOwner(s.st, r)) }
	if len(h.GetRoutes()) == 0 {
		return fmt.Errorf("no route has the host %s: %w", text.Quote(host), errdefs.ErrNotFound)
	}
	if slices.ContainsFunc(h.GetRoutes(), isAllowed) {
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("permission denied: host %s has no route in the scope of user %s", text.Quote(host), s.user.GetName()))
}
