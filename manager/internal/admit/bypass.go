package admit

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/muster/muster/internal/route/bypass"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// bypassWarnings warns about each published port that lets clients reach the tasks of a route without its login or its
// allow list.
func bypassWarnings(_ *state.State, _, svc *clusterpb.Service) (warnings []string) {
	s := svc.GetSpec()
	for _, p := range s.GetPorts() {
		i := slices.IndexFunc(s.GetRoutes(), func(r *clusterpb.Route) bool {
			return r.GetPort() == p.GetTarget() && bypass.Restriction(r, p.GetAllow()) != ""
		})
		if addr, _ := netip.ParseAddr(p.GetHostIp()); i < 0 || !port.IsTCP(p) || addr.IsLoopback() {
			continue
		}
		published, restriction := "", bypass.Restriction(s.GetRoutes()[i], p.GetAllow())
		if p.GetPublished() != 0 {
			published = fmt.Sprint(" as ", p.GetPublished())
		}
		warnings = append(warnings, fmt.Sprintf("port %d is also published%s, which bypasses the %s of route %s: remove the published port, or give it an allow list",
			p.GetTarget(), published, restriction, spec.RouteName(s.GetRoutes()[i])))
	}
	return warnings
}
