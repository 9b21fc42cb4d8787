package judge

import (
	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// diagnoseLogin reports the first route of a host whose authentication server does not exist. If owner is not empty,
// only the routes of that service count, and a server without a ready task is reported too. The list of all findings
// omits that case, because the server has a finding of its own.
func diagnoseLogin(st *state.State, h *clusterpb.Host, owner string) (f finding, found bool) {
	for _, r := range h.GetRoutes() {
		name, server, problem := routeopt.AuthServer(r.GetRoute()).Name, state.AuthServer(st, r.GetRoute()), ""
		switch svc, _ := st.Service(server.GetOwnerId()); {
		case name == "" || owner != "" && owner != r.GetOwnerId():
		case server == nil:
			problem = "does not exist"
		case owner != "" && !autoscale.OnDemand(svc) && len(plan.RouteEndpoints(st, server)) == 0:
			problem = "has no ready task"
		}
		if problem != "" {
			text := spec.RouteName(r.GetRoute()) + " responds with 503: its authentication server, " + name + ", " + problem
			return finding{cause: whypb.Cause_CAUSE_ROUTE_AUTH_SERVER_MISSING, text: text}, true
		}
	}
	return f, false
}
