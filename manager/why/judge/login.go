package judge

import (
	"github.com/muster/muster/internal/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// diagnoseLogin reports the first route of a host whose authentication server does not exist. A server without ready
// tasks has findings of its own. If owner is not empty, only the routes of that service count.
func diagnoseLogin(st *state.State, h *clusterpb.Host, owner string) (f finding, found bool) {
	for _, r := range h.GetRoutes() {
		name := routeopt.AuthServer(r.GetRoute()).Name
		if name != "" && (owner == "" || owner == r.GetOwnerId()) && state.AuthServer(st, r.GetRoute()) == nil {
			text := spec.RouteName(r.GetRoute()) + " responds with 503: its authentication server, " + name + ", does not exist"
			return finding{cause: whypb.Cause_CAUSE_ROUTE_AUTH_SERVER_MISSING, text: text}, true
		}
	}
	return f, false
}
