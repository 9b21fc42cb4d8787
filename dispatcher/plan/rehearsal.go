package plan

import (
	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/internal/volume/rehearsal"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// missingAuthServer names no service, so the proxy rejects the requests of a route that has it.
const missingAuthServer = "http://-rehearsal-"

// confineRoute keeps the proxy of a rehearsal from calling an authentication server outside the cluster.
func confineRoute(c *clusterpb.Cluster, r *clusterpb.Route) *clusterpb.Route {
	if !rehearsal.DeniesEgress(c) || r.GetForwardAuth() == "" || routeopt.AuthServer(r).Name != "" {
		return r
	}
	r = protocopy.Shallow(r)
	r.ForwardAuth = missingAuthServer
	return r
}

// confineTask keeps the logs of a rehearsal on its nodes. The daemon ships them, so the firewall would not.
func (s *Set) confineTask(t *clusterpb.Task) *clusterpb.Task {
	if !s.settings.GetDenyEgress() || !rehearsal.ShipsLogs(t.GetSpec()) {
		return t
	}
	t = protocopy.Shallow(t)
	t.Spec = protocopy.Shallow(t.GetSpec())
	t.Spec.Log = nil
	return t
}
